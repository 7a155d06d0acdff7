# The image has the layout of upstream etcd's: programs in /usr/local/bin and no entry point. Build it from a checkout or from the
# unpacked archive of `npm run package`; either way the image contains that archive's files:
#     docker build -f deploy/Dockerfile -t registry.example.com/quorate/etcd:3.6.18-quorate.0.9.0 .
# The context has no .git, so an image from a checkout logs its commit only if `npm ci` has built the current sources.

FROM node:26-slim AS package
WORKDIR /src
COPY . .
RUN if [ -d src ]; then npm ci --ignore-scripts && npm run build && npm run package -- --archive-only; else mkdir release && tar -czf release/quorate.tar.gz --exclude=./release .; fi \
 && mkdir /opt/quorate \
 && tar -xzf release/quorate*.tar.gz --strip-components=1 --no-same-owner -C /opt/quorate
# The compile caches, for containers with a read-only file system.
RUN node /opt/quorate/dist/tools/train.cjs
# kubespray copies these two tools out of the image, so they must work without it.
RUN sh deploy/make-executables.sh "$(node -p process.execPath)" /opt/executables etcdctl etcdutl

FROM node:26-slim
ENV NODE_ENV=production
COPY --from=package /opt/quorate /opt/quorate
COPY --from=package /opt/executables/ /usr/local/bin/
# Remove the package managers, which are not needed at run time.
RUN rm -rf /usr/local/lib/node_modules /opt/yarn* /usr/local/bin/npm /usr/local/bin/npx /usr/local/bin/corepack /usr/local/bin/yarn* \
 && for name in etcd quorate; do ln -s "/opt/quorate/bin/$name" "/usr/local/bin/$name"; done \
 && groupadd --system --gid 65532 etcd \
 && useradd --system --uid 65532 --gid etcd --home-dir /var/lib/etcd --shell /usr/sbin/nologin etcd \
 && install -d -m 0700 -o etcd -g etcd /var/lib/etcd
# Runs as root, like upstream's image, because root owns the files that kubeadm mounts. Elsewhere, run it as user 65532
# (docker run --user etcd, or securityContext.runAsUser).
# Without --data-dir a member stores its data in <name>.etcd in the working directory, so mount the data volume here.
WORKDIR /var/lib/etcd
EXPOSE 2379 2380
# The base image has an entry point that runs unknown commands with node.
ENTRYPOINT []
CMD ["/usr/local/bin/etcd"]
