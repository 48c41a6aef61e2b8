// SPDX-License-Identifier: Apache-2.0
// QUIC in each way of installing and running a node. Follows "Setup" in docs/protocols/quic.md.
import assert from 'node:assert/strict'
import { execFileSync, execSync } from 'node:child_process'
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { startNode } from 'robustmq'
import { MetaCluster } from '../meta-cluster.ts'
import { type ServerOptions, temporaryDirectory } from '../server-process.ts'
import { exchange, planQuic, QUIC_TEST, ROOT } from './quic-node.ts'

const INSTALLATIONS: Readonly<Record<string, (directory: string) => Partial<ServerOptions>>> = {
  'a clone': (directory) => {
    for (const name of ['package.json', 'package-lock.json', 'dist/program', 'dist/roles', 'dist/console'])
      cpSync(join(ROOT, name), join(directory, name), { recursive: true })
    symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'))
    return { executable: join(directory, 'dist/roles/robustmq.cjs') }
  },
  'the installed package': (directory) => {
    execFileSync('npm', ['pack', '--silent', '--pack-destination', directory], { cwd: ROOT })
    const packed = join(directory, ...readdirSync(directory))
    execFileSync('npm', ['install', '--global', '--prefix', directory, '--silent', '--ignore-scripts', '--omit=optional', packed])
    return { executable: join(directory, 'bin/robustmq') }
  },
  'the single binary': (directory) => {
    execFileSync(process.execPath, [join(ROOT, 'dist/scripts/package.js'), directory])
    return { executable: join(directory, 'robustmq'), isSingleBinary: true }
  },
}

for (const [name, install] of Object.entries(INSTALLATIONS)) {
  test(`${name} lacks the library, and serves QUIC after the command that it prints`, QUIC_TEST, async (context) => {
    const quic = await planQuic(context)
    const directory = join(temporaryDirectory(context), "operator's programs")
    mkdirSync(directory)
    const options = { ...install(directory), environment: { NODE_PATH: '' } }
    let command = ''
    for (const words of [['--check'], []]) {
      const refused = await quic.spawnNode([], { ...options, options: words })
      assert.equal(await refused.exited, 2)
      command = /^robustmq: .*not installed; run: (npm install .*@[\d.]+)/m.exec(refused.stderr)?.[1] ?? assert.fail(refused.stderr)
    }
    execSync(command, { cwd: directory })
    await exchange(await quic.startNode([], options), await quic.startBridge())
  })
}

test('a broker-only node serves QUIC for separate meta and engine nodes', QUIC_TEST, async (context) => {
  const { settings, startBridge } = await planQuic(context)
  // Nodes without the broker role leave the port alone.
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine'], brokers: 1 }, { settings })
  const other = await cluster.spawnBroker('tcp-only')
  await other.untilReady()
  await exchange(await startBridge(), other)
})

test('an embedded node serves QUIC only if its port is set', QUIC_TEST, async (context) => {
  const { pair, port, startBridge } = await planQuic(context)
  const off = await startNode({ config: { tls: { ...pair } } })
  await off.stop()
  assert.equal(off.ports.quic, 0)
  const { ports, stop } = await startNode({ config: { tls: { ...pair }, mqtt: { quic_port: port } } })
  context.after(stop)
  assert.equal(ports.quic, port)
  await exchange(await startBridge(), { port: ports.mqtt })
})

test('with QUIC off, a node starts no process and loads no library', QUIC_TEST, async (context) => {
  const { pid } = await (await planQuic(context)).startNode(['mqtt.quic_port=0'])
  assert.equal(readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1'), '')
  assert.doesNotMatch(readFileSync(`/proc/${pid}/maps`, 'latin1'), /@matrixai/)
})
