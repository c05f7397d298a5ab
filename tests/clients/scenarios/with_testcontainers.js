// What a project's tests do with Testcontainers for Node. test_testcontainers.py runs it.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { text } = require("node:stream/consumers");
const { test } = require("node:test");
const { GenericContainer, Network, Wait } = require("testcontainers");

// If DOCKER_HOST fails, Testcontainers would go on to the sockets of this machine's Docker.
for (const file of ["unix-socket-strategy", "rootless-unix-socket-strategy"]) {
  const [Strategy] = Object.values(require(`testcontainers/build/container-runtime/strategies/${file}`));
  Strategy.prototype.getResult = async () => undefined;
}

const { IMAGE, CHECKED_IMAGE } = process.env;
const server = (image = IMAGE) => new GenericContainer(image).withExposedPorts(80);
const slowServer = (image) => server(image).withEnvironment({ DELAY_S: "1" });

async function page(container, path = "") {
  const response = await fetch(`http://${container.getHost()}:${container.getMappedPort(80)}/${path}`);
  return response.text();
}

async function printed(container, ...command) {
  const { exitCode, output } = await container.exec(command);
  assert.equal(exitCode, 0, output);
  return output;
}

for (const [name, wait] of Object.entries({
  "its port": Wait.forListeningPorts(),
  "a line of its log": Wait.forLogMessage("listening"),
  "an answer by HTTP": Wait.forHttp("/", 80),
})) {
  test(`a server answers after the wait for ${name}`, async () => {
    const container = await slowServer().withWaitStrategy(wait).start();
    assert.equal(await page(container), "hello");
    await container.stop();
  });
}

test("the default wait is for the health check of the image", async () => {
  const container = await slowServer(CHECKED_IMAGE).start();
  assert.equal(await printed(container, "cat", "/tmp/checked"), "hello");
  assert.equal(await page(container), "hello");
  await container.stop();
});

test("the wait for the end of a command", async () => {
  const job = new GenericContainer(IMAGE).withCommand(["echo", "done"]).withWaitStrategy(Wait.forOneShotStartup());
  await (await job.start()).stop();
});

test("copies from before and after the start outlast a restart", async () => {
  const container = await server().withCopyContentToContainer([{ content: "early", target: "/www/early" }]).start();
  await container.copyContentToContainer([{ content: "in the volume", target: "/data/late" }]);
  await container.restart();
  assert.equal(await page(container, "early"), "early");
  assert.match(await text(await container.copyArchiveFromContainer("/data/late")), /in the volume/);
  await container.stop();
});

test("containers of a network find each other by alias, name and address", async () => {
  const network = await new Network().start();
  const web = await server().withName("web").withNetwork(network).withNetworkAliases("www").start();
  const client = await new GenericContainer(IMAGE).withNetwork(network).start();
  for (const name of ["www", "web", web.getIpAddress(network.getName())]) {
    assert.equal(await printed(client, "timeout", "20", "wget", "-qO-", `http://${name}/`), "hello");
  }
  assert.equal(await page(web), "hello");
  await Promise.all([web.stop(), client.stop()]);
  await network.stop();
});

test("an image is built from a Dockerfile", async () => {
  fs.mkdirSync("app");
  fs.writeFileSync("app/Dockerfile", `FROM ${IMAGE}\nARG PAGE\nRUN printf $PAGE >/www/index.html\n`);
  const built = await GenericContainer.fromDockerfile("app").withBuildArgs({ PAGE: "built" }).build();
  const container = await built.withExposedPorts(80).start();
  assert.equal(await page(container), "built");
  await container.stop();
});

test("a container on the default network has an address; Ryuk removes it", async () => {
  const container = await server().start();
  assert.ok((await printed(container, "ip", "address")).includes(`inet ${container.getIpAddress("bridge")}/`));
});
