// SPDX-License-Identifier: Apache-2.0
// How long `ctl backups rescue` takes for 100,000 messages of 256 bytes, from the start of the command to its end.
//
//   node dist/test/bench/storage/rescue.js [standalone|combined|split]
import { readFileSync } from 'node:fs'
import { Deployment, type Layout } from '../../cluster/backups/deployment.ts'
import { channelAt, enqueue } from '../../cluster/backups/rescued-queues.ts'
import { directoryVault } from '../../cluster/backups/stores.ts'
import { done } from '../../cluster/operator-command.ts'
import { temporaryDirectory } from '../../cluster/server-process.ts'
import { publishAll } from '../../cluster/transform/transform-fixture.ts'
import { inScope } from '../table/scope.ts'

const PAYLOADS = Array.from({ length: 100_000 }, (_, at) => String(at).padEnd(256))

/** The CPU time of the nodes, and of their child processes that have exited. */
function cpuSeconds(deployment: Deployment): readonly number[] {
  const stats = deployment.nodes.map((node) =>
    readFileSync(`/proc/${deployment.process(node).pid}/stat`, 'utf8')
      .split(' ')
      .map(Number),
  )
  return [13, 15].map((at) => stats.reduce((sum, fields) => sum + (fields[at] ?? 0) + (fields[at + 1] ?? 0), 0) / 100)
}

await inScope(async (scope) => {
  const tables = `${directoryVault(temporaryDirectory(scope))}\n[backup]\narchive = "vault"\n`
  const deployment = await Deployment.start(scope, (process.argv[2] ?? 'standalone') as Layout, tables)
  const channel = await channelAt(deployment.broker.amqp)
  const types = ['quorum', 'stream']
  for (const type of types) {
    await channel.assertQueue(type, { arguments: { 'x-queue-type': type } })
    await enqueue(channel, type, PAYLOADS)
  }
  await publishAll(
    deployment.process().port,
    PAYLOADS.map((payload, at) => [`plant/${at % 100}`, payload]),
  )
  await deployment.writePoint()
  for (const type of types) await channel.deleteQueue(type)
  await deployment.writePoint()
  for (const words of [...types.map((type) => ['--queue', type]), ['--topic', 'plant/#']]) {
    const [startMs, before] = [performance.now(), cpuSeconds(deployment)]
    const output = await done(deployment.ctl('backups', 'rescue', ...words))
    const [nodes, children] = cpuSeconds(deployment).map((seconds, at) => (seconds - (before[at] ?? 0)).toFixed(1))
    console.log(`${((performance.now() - startMs) / 1000).toFixed(1)} s; CPU: nodes ${nodes} s, children ${children} s; ${output.trim()}`)
  }
})
