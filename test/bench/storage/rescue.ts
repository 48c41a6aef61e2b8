// SPDX-License-Identifier: Apache-2.0
// How long `ctl backups rescue` takes for 100,000 messages of 256 bytes, from the start of the command to its end.
//
//   node dist/test/bench/storage/rescue.js [standalone|combined|split]
import { Deployment, type Layout } from '../../cluster/backups/deployment.ts'
import { channelAt, enqueue } from '../../cluster/backups/rescued-queues.ts'
import { directoryVault } from '../../cluster/backups/stores.ts'
import { done } from '../../cluster/operator-command.ts'
import { temporaryDirectory } from '../../cluster/server-process.ts'
import { publishAll } from '../../cluster/transform/transform-fixture.ts'
import { inScope } from '../table/scope.ts'

const PAYLOADS = Array.from({ length: 100_000 }, (_, at) => String(at).padEnd(256))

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
    const startMs = performance.now()
    const output = await done(deployment.ctl('backups', 'rescue', ...words))
    console.log(`${((performance.now() - startMs) / 1000).toFixed(1)} s: ${output.trim()}`)
  }
})
