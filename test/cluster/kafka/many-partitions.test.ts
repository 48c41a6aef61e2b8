// SPDX-License-Identifier: Apache-2.0
// A small run of test/bench/many-partitions.ts.
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { startKafkaCluster } from './kafka-nodes.ts'
import { ManyPartitions } from './many-partitions.ts'

test('quiet partitions have no files, quiesce, and keep every record through a kill and a restart', async (context) => {
  const nodes = await startKafkaCluster(context)
  await new ManyPartitions(context, nodes, 150).run((_name, step) => step())
  const withFiles = nodes.cluster.nodes.filter((node) => existsSync(`${nodes.cluster.directoryOf(node)}/logs`))
  assert.deepEqual(withFiles, [])
})
