# Aurora's API and a database for the tests of an application: docker compose run --rm tests
# The keys are public, so publish no port.
services:
  borealis:
    image: localhost/borealis
    command: [--replication, single]
    devices: [/dev/fuse]
    cap_add: [SYS_ADMIN, SYS_PTRACE]
    security_opt: [apparmor=unconfined]
    shm_size: 1g
    stop_grace_period: 2m
    environment:
      BOREALIS_PASSWORD: test-password
      BOREALIS_ACCESS_KEY_ID: testkey
      BOREALIS_SECRET_ACCESS_KEY: test-secret

  # Replace the image and the command with those of your application.
  tests:
    image: localhost/borealis
    command: [sh, -c, 'psql "$$DATABASE_URL" -c "SELECT version()"']
    # In the same network namespace, every endpoint is reachable exactly as the API returns it.
    network_mode: service:borealis
    depends_on:
      borealis: {condition: service_healthy}
    environment:
      DATABASE_URL: postgresql://master:test-password@127.0.0.1:5432/app
      AWS_ENDPOINT_URL: http://127.0.0.1:7480
      AWS_ACCESS_KEY_ID: testkey
      AWS_SECRET_ACCESS_KEY: test-secret
      AWS_REGION: eu-west-1
      AWS_DEFAULT_REGION: eu-west-1
      AWS_EC2_METADATA_DISABLED: "true"
