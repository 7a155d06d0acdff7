#!/usr/bin/env bash
# base-image.sh NODE_PREFIX FOLDER: fills FOLDER with a stand-in for node:26-slim, so that no image registry is needed.
# It has that Node.js, and this machine's npm and copies of the programs that deploy/Dockerfile, a member and the chart run.
set -euo pipefail
node=${1:?} image=${2:?}
mkdir -p "$image"/{etc,opt,root,tmp,usr/{bin,local/{bin,lib/node_modules}},var/lib}
chmod 1777 "$image/tmp"
ln -s usr/bin "$image/bin"
for name in sh env cp install ln mkdir mktemp rm tail tar gzip groupadd useradd sleep; do cp "$(type -P $name)" "$image/usr/bin"; done
cp "$node/bin/node" "$image/usr/local/bin"
ldd "$image"/usr/bin/* "$node/bin/node" | grep -oP '\s\K/\S+' | sort -u | xargs cp --dereference --parents --target-directory "$image"
# It locates the libraries that are outside the default folders.
cp /etc/ld.so.cache "$image/etc"
cp -rL "$(dirname "$(realpath "$(type -P npm)")")/../." "$image/usr/local/lib/node_modules/npm"
for name in npm npx; do ln -s "../lib/node_modules/npm/bin/$name-cli.js" "$image/usr/local/bin/$name"; done
cp /etc/ssl/certs/ca-certificates.crt "$image/etc"
echo root:x:0:0::/root:/bin/sh >"$image/etc/passwd"
echo root:x:0: >"$image/etc/group"
cat >"$image/root/.npmrc" <<END
registry=$(npm config get registry)
cafile=/etc/ca-certificates.crt
prefer-offline=true
audit=false
update-notifier=false
END
