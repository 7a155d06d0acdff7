# Image of a member, laid out as etcd's own: programs in /usr/local/bin, no entry point. Built from a checkout, or from the unpacked
# archive that `npm run package` makes; the image holds the content of that archive either way:
#     docker build -f deploy/Dockerfile -t registry.example.com/quorate/etcd:3.6.18-quorate.0.2.0 .

FROM node:24-slim AS package
WORKDIR /src
COPY . .
RUN if [ -d src ]; then rm -rf dist && npm ci --ignore-scripts && npm run package -- --archive-only; else mkdir release && tar -czf release/quorate.tar.gz --exclude=./release .; fi \
 && mkdir /opt/quorate \
 && tar -xzf release/quorate*.tar.gz --strip-components=1 --no-same-owner -C /opt/quorate
# kubespray copies these two tools out of the image, so they must work without it.
RUN sh deploy/make-executables.sh "$(node -p process.execPath)" /opt/executables etcdctl etcdutl

FROM node:24-slim
ENV NODE_ENV=production
COPY --from=package /opt/quorate /opt/quorate
COPY --from=package /opt/executables/ /usr/local/bin/
# Nothing here installs packages at run time.
RUN rm -rf /usr/local/lib/node_modules /opt/yarn* /usr/local/bin/npm /usr/local/bin/npx /usr/local/bin/corepack /usr/local/bin/yarn* \
 && for name in etcd quorate; do ln -s "/opt/quorate/bin/$name" "/usr/local/bin/$name"; done \
 && groupadd --system --gid 65532 etcd \
 && useradd --system --uid 65532 --gid etcd --home-dir /var/lib/etcd --shell /usr/sbin/nologin etcd \
 && install -d -m 0700 -o etcd -g etcd /var/lib/etcd
# Root, as in etcd's image: the files that kubeadm mounts are root's. Elsewhere run it as 65532 (docker run --user etcd,
# securityContext.runAsUser).
# Without --data-dir a member keeps its data in <name>.etcd of the folder it starts in: on the volume here.
WORKDIR /var/lib/etcd
EXPOSE 2379 2380
CMD ["/usr/local/bin/etcd"]
