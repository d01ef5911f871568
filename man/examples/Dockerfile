# docker build -t ringfs:local -f man/examples/Dockerfile .
FROM debian:12 AS build
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates make
COPY . /ringfs
RUN make -C /ringfs -j4 static

FROM busybox
COPY --from=build /ringfs/build/ringfs-static /bin/ringfs
COPY --from=build /ringfs/build/licenses /usr/share/doc/ringfs/licenses
RUN mkdir -p /srv/ring
ENV RINGFS=/srv/ring
ENTRYPOINT ["ringfs"]
CMD ["mount", "-f", "--allow-other", "/srv/ring"]
