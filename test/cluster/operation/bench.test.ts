// SPDX-License-Identifier: Apache-2.0
// `robustmq bench` against a real node: sent and received counts match in every MQTT version, also over TLS.
import assert from 'node:assert/strict'
import { after, before, it } from 'node:test'
import { Authority, withoutOpenssl } from '../certificates.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

interface Result {
  readonly connected: { readonly count: number; readonly failed: number; readonly p99Ms?: number }
  readonly sent: { readonly count: number }
  readonly acknowledged: { readonly count: number; readonly refused: number; readonly p50Ms?: number; readonly maxMs?: number }
  readonly received: { readonly count: number; readonly p50Ms?: number }
  readonly failure?: string
}

const endings: (() => Promise<void> | void)[] = []
let node: ServerProcess

before(async () => {
  const directory = temporaryDirectory({ after: (end) => void endings.unshift(end) })
  node = await ServerProcess.start({
    directory,
    config: '[[security.acl]]\npermission = "deny"\naction = "publish"\ntopics = ["closed"]\n',
  })
  endings.unshift(() => node.kill())
})

after(async () => {
  for (const end of endings) await end()
})

async function bench(...words: readonly string[]) {
  const command = await ServerProcess.run(['bench', ...words])
  const code = await command.exited
  return { code, stdout: command.stdout, stderr: command.stderr }
}

async function measured(port: number, ...words: readonly string[]): Promise<Result & { readonly code: number | string }> {
  const { code, stdout, stderr } = await bench(...words, '-h', '127.0.0.1', '-p', String(port), '-d', '1', '--json')
  assert.notEqual(stdout, '', stderr)
  return { ...(JSON.parse(stdout) as Result), code }
}

it('counts what it sends, in every MQTT version and QoS', async () => {
  const dialects = [
    ['5', '2'],
    ['3.1.1', '1'],
    ['3.1', '0'],
  ] as const
  const results = await Promise.all(
    dialects.map(([version, qos]) =>
      measured(node.port, 'latency', '-c', '5', '-r', '500', '-V', version, '-q', qos, '-t', `v${version}/%i`),
    ),
  )
  for (const [at, { code, failure, connected, sent, acknowledged, received }] of results.entries()) {
    assert.deepEqual([failure, code, connected.count, connected.failed, acknowledged.refused], [undefined, 0, 10, 0, 0])
    const isAnswered = dialects[at]?.[1] !== '0'
    assert.ok(sent.count > 0)
    assert.equal(acknowledged.count, isAnswered ? sent.count : 0)
    if (isAnswered) assert.equal(received.count, sent.count)
    assert.ok((received.p50Ms ?? 0) > 0 && (!isAnswered || (acknowledged.maxMs ?? 0) > 0))
  }
})

it('reports refusals and an unreachable broker', async () => {
  const refused = await measured(node.port, 'pub', '-c', '1', '-t', 'closed', '-r', '10')
  assert.equal(refused.code, 1)
  assert.ok(refused.acknowledged.refused > 0 && refused.acknowledged.count === 0)
  const nobody = await measured(await freePort(), 'conn', '-c', '3')
  assert.deepEqual([nobody.code, nobody.connected.failed, nobody.failure], [1, 3, 'ECONNREFUSED'])
  const wrong = await bench('pubs')
  assert.deepEqual([wrong.code, wrong.stderr.startsWith("robustmq: 'pubs' is not a scenario")], [2, true])
})

it('holds many connections, with TLS', { skip: withoutOpenssl }, async (context) => {
  const directory = temporaryDirectory(context)
  const authority = new Authority(directory)
  const { cert, key } = authority.issue('node')
  const port = await freePort()
  await ServerProcess.start({ directory, settings: [`tls.cert=${cert}`, `tls.key=${key}`, `mqtt.tls_port=${port}`], context })
  const { code, connected } = await measured(port, 'conn', '-c', '200', '--cafile', authority.cert)
  assert.deepEqual([code, connected.count, connected.failed], [0, 200, 0])
})
