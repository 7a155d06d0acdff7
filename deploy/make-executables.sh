#!/bin/sh
# sh deploy/make-executables.sh NODE FOLDER PROGRAM...
# Writes FOLDER/PROGRAM: a copy of the NODE binary with the program embedded. Run it in a built checkout or the unpacked archive.
# See https://nodejs.org/api/single-executable-applications.html
set -eu
node=$1 folder=$2
shift 2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$folder"
for program; do
  cp "dist/tools/$program.cjs" "$work"
  case $program in
    etcd) cp dist/tools/s3.cjs "$work" && assets='{"s3.cjs":"s3.cjs"}' ;;
    quorate) cp dist/tools/s3.cjs dist/tools/console.json "$work" && assets='{"s3.cjs":"s3.cjs","console.json":"console.json"}' ;;
    *) assets='{}' ;;
  esac
  printf '{"main":"%s.cjs","output":"blob","useCodeCache":true,"disableExperimentalSEAWarning":true,"assets":%s}' \
    "$program" "$assets" >"$work/sea.json"
  (cd "$work" && "$node" --experimental-sea-config sea.json)
  install -m 0755 "$node" "$folder/$program"
  npx --yes postject@1.0.0-alpha.6 "$folder/$program" NODE_SEA_BLOB "$work/blob" \
    --sentinel-fuse NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2
done
