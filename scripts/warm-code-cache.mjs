// SPDX-License-Identifier: Apache-2.0
// Fills the code cache of the image or the single binary, which cannot keep one of their own: runs a standalone node and a cluster node
// on loopback, and `ctl` against each. Plain JavaScript, because the image has no compiled scripts.
//
//   node scripts/warm-code-cache.mjs EXECUTABLE
import { execFileSync, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'

const [executable] = process.argv.slice(2)
const OPTIONS = {
  env: Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(ROBUSTMQ_|NODE_OPTIONS$)/.test(name))),
  stdio: ['ignore', 'pipe', 'inherit'],
  // Long enough for a build under emulation.
  timeout: 300_000,
}

async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => server.address().port)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return ports
}

async function configOf(directory, isClustered) {
  const [http, mqtt, grpc] = await freePorts(3)
  const common = [`data_path = ${JSON.stringify(path.join(directory, 'data'))}`, 'log.level = "error"']
  const ports = [`http_port = ${http}`, `mqtt.tcp_port = ${mqtt}`, 'mqtt.ws_port = 0', `grpc_port = ${grpc}`]
  const cluster = [`meta_addrs = { 1 = "127.0.0.1:${grpc}" }`, `cluster.secret = "${randomUUID()}"`]
  return [...common, ...ports, ...(isClustered ? cluster : [])].join('\n')
}

async function runNodeAndCommand(file, command) {
  const node = spawn(executable, ['--config', file], OPTIONS)
  const exited = once(node, 'exit')
  try {
    // A node prints nothing but its ready line to standard output.
    const isReady = await Promise.race([once(node.stdout, 'data').then(() => true), exited.then(() => false)])
    if (!isReady) throw new Error(`${executable} exited before it was ready`)
    execFileSync(executable, [...command, '--config', file], OPTIONS)
  } finally {
    node.kill('SIGKILL')
    await exited
  }
}

for (const isClustered of [false, true]) {
  const directory = mkdtempSync(path.join(tmpdir(), 'robustmq-warm-'))
  try {
    const file = path.join(directory, 'config.toml')
    writeFileSync(file, await configOf(directory, isClustered))
    await runNodeAndCommand(file, isClustered ? ['ctl', 'cluster', 'status'] : ['ctl', 'nodes'])
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
