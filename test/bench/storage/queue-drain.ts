// SPDX-License-Identifier: Apache-2.0
// The rates at which a queue fills and drains with an archive, against a queue on the same node without one. The two take turns.
//
//   node dist/test/bench/storage/queue-drain.js s3|directory [MIB = 1024] [BODY BYTES = 4096] [ROUNDS = 3]
//
// With PROFILE=DIRECTORY, the node writes a CPU profile there.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAmqp, openChannel, startAmqpNode } from '../../cluster/amqp/amqp-nodes.ts'
import { consumeUntil, idOf, publishIds } from '../../cluster/archives/queued-bodies.ts'
import { tomlTable } from '../../cluster/archives/real-stores.ts'
import { ConnectorApi, PASSWORD } from '../../cluster/connector-api.ts'
import { until } from '../../cluster/eventually.ts'
import { processorUs } from '../../cluster/process-figures.ts'
import { temporaryDirectory } from '../../cluster/server-process.ts'
import { startMinio } from '../../cluster/sinks/message-servers.ts'

const MIB = 1024 * 1024
/** The head, the tail, and files that are not cleaned yet. */
const LOCAL_BYTES_MAX = 64 * MIB
const [type = 's3', ...numbers] = process.argv.slice(2)
const [mib = 1024, bytes = 4096, rounds = 3] = numbers.map(Number)
const count = Math.floor((mib * MIB) / bytes)

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN

test('queue drain', async (context) => {
  const server = type === 's3' ? ((await startMinio(context)) ?? assert.fail('MinIO is not installed')) : undefined
  const place =
    server === undefined
      ? { path: temporaryDirectory(context) }
      : { url: `http://127.0.0.1:${server.port}`, bucket: 'plant', access_key: 'admin', secret_key: 'long-secret' }
  const config = tomlTable('archive', { name: 'cold', type, ...place })
  const profile = process.env['PROFILE']
  const profiled = ['bash', '-c', 'node=$1; shift; exec "$node" --cpu-prof --cpu-prof-dir="$0" "$@"', profile ?? '']
  const settings = ['engine.stripes=1', `admin.password=${PASSWORD}`]
  const node = await startAmqpNode(context, { config, settings, ...(profile !== undefined && { prefix: profiled }) })
  const api = await ConnectorApi.login(node.process.httpPort)
  await api.ask('PUT', '/amqp/policies/deep', { pattern: '^archived$', definition: { archive: 'cold' } })
  const connection = await connectAmqp(node)
  const isEvicted = async (): Promise<boolean> =>
    ((await api.ask('GET', '/logs')) as { data: { bytes: number }[] }).data.every((log) => log.bytes < LOCAL_BYTES_MAX)
  const measure = async (label: string, work: () => Promise<void>): Promise<number> => {
    const [startMs, startUs] = [performance.now(), processorUs(node.process)]
    await work()
    const rate = (mib * 1000) / (performance.now() - startMs)
    const cpuUs = (processorUs(node.process) - startUs) / count
    process.stdout.write(`${label}: ${rate.toFixed(0)} MiB/s, ${cpuUs.toFixed(1)} µs of the node's CPU per message\n`)
    return rate
  }
  const drainRateOf = async (queue: string): Promise<number> => {
    const channel = await openChannel(connection)
    await channel.assertQueue(queue)
    await measure(`${queue} fills`, () => publishIds(channel, queue, 0, count, { bytes }))
    if (queue === 'archived') await until(isEvicted)
    let next = 0
    const rate = await measure(`${queue} drains`, () =>
      consumeUntil(channel, queue, (message) => {
        assert.equal(idOf(message), next)
        return ++next === count
      }),
    )
    await until(isEvicted)
    return rate
  }
  const ratios: number[] = []
  while (ratios.length < rounds) ratios.push((await drainRateOf('archived')) / (await drainRateOf('local')))
  process.stdout.write(`the archived queue drains at ${(100 * median(ratios)).toFixed(0)} % of the local rate\n`)
  await connection.close()
  await node.process.stop()
})
