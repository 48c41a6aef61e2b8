// SPDX-License-Identifier: Apache-2.0
// Some fixed seeds of nodes with archives.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { addReached, type Reached } from '../reached.ts'
import { ArchiveSimulation } from './archive-simulation.ts'
import { LongHistory } from './long-history.ts'
import { SmallFollower } from './small-follower.ts'

const SEEDS = [
  // One node that dies at the steps of archiving; puts land late.
  30,
  // Three nodes, and leaders that are isolated during an upload.
  36,
  // MQTT clients.
  35,
  // Reads that merge packs with local records.
  3,
]
const PATHS = ['packed', 'pack-abandoned', 'thinned', 'read', 'read-merged', 'expired', 'swept']

it('nodes with archives lose and repeat nothing under faults, and every step of archiving is reached', async () => {
  const reached: Reached = new Map()
  for (const seed of SEEDS) addReached(reached, (await new ArchiveSimulation({ seed }).run()).reached)
  const missed = PATHS.filter((path) => !reached.has(`engine.archive.${path}`))
  assert.deepEqual(missed, [])
})

it('4082: a search by time that ends inside a chunk does not skip the rest of that chunk', async () => {
  await new ArchiveSimulation({ seed: 4082 }).run()
})

it('2060: a late open takes over a session with a pending will, and the connection whose will it drops is accepted', async () => {
  await new ArchiveSimulation({ seed: 2060 }).run()
})

it('a leader writes packs early when a follower runs low on disk space', async () => {
  await new SmallFollower(1, Number.POSITIVE_INFINITY).outgrowDisk()
})

it('a follower whose disk filled during an archive outage restarts and reclaims its space', async () => {
  // The small node leads the log at first, so the next leader must hold publishers from its first moment.
  await new SmallFollower(8).restartInOutage()
})

it('a follower whose lag exceeds its free space starts, frees space and catches up', async () => {
  await new SmallFollower(1).comeBackBehind()
})

it('a run with archives gives the same hash when it is run again', async () => {
  const hashes = []
  for (let time = 0; time < 2; time++) hashes.push((await new ArchiveSimulation({ seed: 14 }).run()).hash)
  assert.equal(hashes[0], hashes[1])
})

it('a history of three times the disk is read back whole, and publishers wait while the backend is down', async () => {
  const { waitedMs, outageBytes, diskBytes } = await new LongHistory({ seed: 1, historyBytes: 6_000_000, outageMs: 90_000 }).run()
  assert.ok(outageBytes < diskBytes && waitedMs > 30_000, `${outageBytes} bytes were taken, then publishers waited ${waitedMs} ms`)
})
