# The broker in a project of your own. Build the image first, with `docker compose build oncelog` in oncelog's checkout.
services:
  oncelog:
    image: oncelog:dev
    hostname: oncelog               # the broker advertises this name to other containers
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9645:9645"]
    environment:
      ONCELOG_CREATE_TOPICS: orders:3
    volumes: ["oncelog:/var/lib/oncelog"]
  app:
    build: .                        # the application connects to oncelog:29092, and clients on the host to localhost:9092
    depends_on:
      oncelog: {condition: service_healthy}
volumes:
  oncelog:
