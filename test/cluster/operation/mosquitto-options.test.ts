// SPDX-License-Identifier: Apache-2.0
// Runs the same command lines with `robustmq pub` and `sub` and with Mosquitto's clients.
import assert from 'node:assert/strict'
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync } from 'node:fs'
import { type AddressInfo, connect } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { text } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { createServer, type SecureVersion } from 'node:tls'
import { fileURLToPath } from 'node:url'
import { Authority, type IssuedPair, readPair, withoutOpenssl } from '../certificates.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'

const EXECUTABLE = fileURLToPath(new URL('../../../roles/robustmq.cjs', import.meta.url))
const PROGRAMS = ['mosquitto', 'robustmq'] as const
const skip = spawnSync('mosquitto_sub', ['--version']).error === undefined ? withoutOpenssl : 'mosquitto_sub is not installed'

const cleanups: (() => Promise<void> | void)[] = []
const scope: TestScope = { after: (cleanup) => void cleanups.unshift(cleanup) }
after(async () => {
  for (const cleanup of cleanups) await cleanup()
})

let node: ServerProcess
let api: ConnectorApi

async function run(program: (typeof PROGRAMS)[number], line: string, port = node.port) {
  const [verb = '', ...args] = `${line} -h 127.0.0.1 -p ${port}`.split(' ')
  const options = { timeout: 30_000 }
  const child =
    program === 'mosquitto' ? spawn(`mosquitto_${verb}`, args, options) : spawn(process.execPath, [EXECUTABLE, verb, ...args], options)
  const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
  return { isOk: child.exitCode === 0 && !child.killed, stdout: stdout.replaceAll(`probe-${child.pid}`, 'probe-PID'), stderr }
}

async function retain(topics: readonly string[]): Promise<void> {
  await api.ask(
    'POST',
    '/publish/bulk',
    topics.map((topic) => ({ topic, payload: 'x', qos: 1, retain: true })),
  )
}

const untilRetained = (root: string, expected: readonly string[]) =>
  eventually(async () => {
    const { data } = (await api.ask('GET', `/retained?topic=${root}/%23`)) as { data: { topic: string }[] }
    assert.deepEqual(
      data.map(({ topic }) => topic),
      expected,
    )
  })

async function startTlsProxy(pair: IssuedPair, version: SecureVersion): Promise<number> {
  const proxy = createServer({ ...readPair(pair), minVersion: version, maxVersion: version }, (socket) => {
    pipeline(socket, connect(node.port, '127.0.0.1'), socket, () => undefined)
  })
  scope.after(() => void proxy.close())
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  return (proxy.address() as AddressInfo).port
}

describe("the options of Mosquitto's clients", { skip }, () => {
  before(async () => {
    node = await ServerProcess.start({ directory: temporaryDirectory(scope), settings: [`admin.password=${PASSWORD}`], context: scope })
    api = await ConnectorApi.login(node.httpPort)
  })

  it('-d and -I print the same lines, apart from packet ids', async () => {
    for (const line of ['pub -t debug -m on -r -q 2', 'sub -t debug -C 1']) {
      const outcomes = await Promise.all(PROGRAMS.map((program) => run(program, `${line} -d -I probe-`)))
      const [theirs, ours] = outcomes.map(({ stdout }) => stdout.replaceAll(/\b(m|mid: )[1-9]\d*/gi, '$1N'))
      assert.match(ours ?? '', /^Client probe-PID sending CONNECT\n/)
      assert.equal(ours, theirs)
    }
  })

  it('--remove-retained spares what -T excludes and what follows -C', async () => {
    for (const program of PROGRAMS) {
      await retain(['few/a/1', 'few/b', 'few/c', 'few/d'])
      // mosquitto_sub 2.0.11 does not exit at -C once it has removed a message.
      const timeout = program === 'mosquitto' ? ' -W 5' : ''
      const { isOk, stdout } = await run(program, `sub -t few/# -T few/a/# -T +/b --remove-retained -v -C 1${timeout}`)
      assert.equal(stdout, 'few/c x\n', program)
      if (program === 'robustmq') assert.ok(isOk)
      await untilRetained('few', ['few/a/1', 'few/b', 'few/d'])
    }
  })

  it('--remove-retained --retained-only removes everything and exits', async () => {
    await retain(Array.from({ length: 2000 }, (_, at) => `many/${at}`))
    assert.deepEqual(await run('robustmq', 'sub -t many/# -q 1 --remove-retained --retained-only'), {
      isOk: true,
      stdout: 'x\n'.repeat(2000),
      stderr: '',
    })
    await untilRetained('many', [])
  })

  it('--remove-retained fails if the broker refuses a removal', async () => {
    await retain(['locked/a'])
    await api.ask('PUT', '/rules/locked', { permission: 'deny', action: 'publish', topics: ['locked/#'] })
    const { isOk, stderr } = await run('robustmq', 'sub -t locked/# --remove-retained')
    assert.deepEqual([isOk, stderr], [false, "robustmq: 'locked/a' is not published: not authorized\n"])
  })

  it('--capath verifies the broker, --tls-version is a minimum, and --quiet hides the failure', async () => {
    const authority = new Authority(temporaryDirectory(scope))
    const pair = authority.issue('node')
    const [older, newer] = [await startTlsProxy(pair, 'TLSv1.2'), await startTlsProxy(pair, 'TLSv1.3')]
    const foreign = await startTlsProxy(new Authority(temporaryDirectory(scope), 'foreign').issue('node'), 'TLSv1.3')
    const trusted = temporaryDirectory(scope)
    const line = `sub -t a -E --capath ${trusted}`
    assert.match((await run('robustmq', `${line} --quiet`, older)).stderr, /has no PEM certificate/)
    copyFileSync(authority.cert, join(trusted, 'ca.crt'))
    assert.ok((await run('robustmq', line, older)).isOk)
    assert.match((await run('robustmq', `${line} --tls-version tlsv1.3`, older)).stderr, /see --tls-version/)
    const misnamed = await startTlsProxy(authority.issue('other', { names: 'DNS:other' }), 'TLSv1.3')
    assert.match((await run('robustmq', line, misnamed)).stderr, /does not name 127\.0\.0\.1, only DNS:other/)
    execFileSync('openssl', ['rehash', trusted])
    for (const program of PROGRAMS)
      for (const [version, port, isOk] of [
        ['tlsv1.2', newer, true],
        ['tlsv1.3', older, false],
        ['tlsv1.3', foreign, false],
      ] as const)
        assert.deepEqual(
          await run(program, `${line} --quiet --tls-version ${version}`, port),
          { isOk, stdout: '', stderr: '' },
          `${program} ${version}`,
        )
  })

  it('conflicting ids and invalid filters are refused', async () => {
    for (const program of PROGRAMS) {
      assert.match((await run(program, 'sub -t a -E -i a -I b')).stderr, /-i and -I .*cannot be used together/)
      assert.match((await run(program, 'sub -t a -E -T a#')).stderr, /'a#'/)
    }
  })
})
