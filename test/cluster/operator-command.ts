// SPDX-License-Identifier: Apache-2.0
// Assertions on the outcome of `ctl` commands.
import assert from 'node:assert/strict'
import type { ClusterStatus } from '../../src/cli/cluster/cluster-inspector.ts'
import type { CommandOutcome, MetaCluster } from './meta-cluster.ts'

/** Asserts that the command succeeded, and returns its output. */
export async function done(outcome: Promise<CommandOutcome>): Promise<string> {
  const { code, stdout, stderr } = await outcome
  assert.equal(code, 0, stderr)
  return stdout
}

export async function refused(outcome: Promise<CommandOutcome>, words: RegExp): Promise<void> {
  const { code, stderr } = await outcome
  assert.equal(code, 1)
  assert.match(stderr, words)
}

export const picture = async (cluster: MetaCluster): Promise<ClusterStatus> =>
  JSON.parse(await done(cluster.ctl('status', '--json'))) as ClusterStatus
