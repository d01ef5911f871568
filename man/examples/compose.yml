# Three nodes of one ring, each in a container:
#   docker compose -f man/examples/compose.yml up -d
#   docker compose -f man/examples/compose.yml exec n1 touch /srv/ring/keys/order-42
#   docker compose -f man/examples/compose.yml exec n2 ls /srv/ring/keys
x-node: &node
  build: {context: ../.., dockerfile: man/examples/Dockerfile}
  devices: [/dev/fuse]
  # Without SYS_PTRACE, the daemon cannot see that a producer was killed.
  cap_add: [SYS_ADMIN, SYS_PTRACE]
  security_opt: ["apparmor:unconfined"]
  restart: unless-stopped
  # The daemon needs up to 8 s to stop the commands of its workers.
  stop_grace_period: 15s
  # Its first member makes the ring's key, in its state; the others look there.
  command: mount -f --allow-other --join n1:7400 --key-file /n1/key /srv/ring
services:
  n1:
    <<: *node
    hostname: n1
    command: mount -f --allow-other /srv/ring
    volumes: ["n1:/var/lib/ringfs"]
    # The key alone: after a restart, n1 is ready only when another node is there.
    healthcheck: {test: [CMD, test, -s, /var/lib/ringfs/key], interval: 2s, retries: 30}
  n2:
    <<: *node
    hostname: n2
    depends_on: {n1: {condition: service_healthy}}
    volumes: ["n1:/n1:ro", "n2:/var/lib/ringfs"]
  n3:
    <<: *node
    hostname: n3
    depends_on: {n1: {condition: service_healthy}}
    volumes: ["n1:/n1:ro", "n3:/var/lib/ringfs"]
volumes: {n1: , n2: , n3: }
