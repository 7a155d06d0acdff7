#!/bin/sh
# sh deploy/make-executables.sh NODE FOLDER PROGRAM...
# Writes FOLDER/PROGRAM: a copy of the NODE binary, version 26.14 or newer, with the program embedded. Run it in a built checkout or
# the unpacked archive. See https://nodejs.org/api/single-executable-applications.html
set -eu
node=$1 folder=$2
shift 2
unset NODE_OPTIONS
"$node" bin/check-node.cjs
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$folder"
cp dist/tools/*.cjs dist/tools/console.json dist/tools/commit.txt "$work"
# A snapshot records the path of the binary that builds it.
cp "$node" "$work/node"
trained=
for program; do
  cp "$work/$program.cjs" "$work/program.cjs"
  case $program in
    etcdctl | etcdutl) start='"main":"snapshot.cjs","useSnapshot":true' ;;
    *)
      # A member takes a third more CPU time to start from a snapshot than from a cache of only the functions that it runs.
      [ -n "$trained" ] || "$work/node" "$work/train.cjs"
      trained=yes
      cp "$work/$program".*.v8cache "$work/program.v8cache"
      assets='"program.cjs":"program.cjs","program.v8cache":"program.v8cache","s3.cjs":"s3.cjs","commit.txt":"commit.txt"'
      [ "$program" = etcd ] || assets=$assets',"console.json":"console.json"'
      start='"main":"embedded.cjs","assets":{'$assets'}'
      ;;
  esac
  printf '{%s,"output":"executable","disableExperimentalSEAWarning":true}' "$start" >"$work/sea.json"
  (cd "$work" && ./node --no-warnings --build-sea sea.json)
  install -m 0755 "$work/executable" "$folder/$program"
done
