// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of nodes with archives.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { FreshSeeds, isSmallCluster } from '../fresh-seeds.ts'
import { ArchiveSimulation } from './archive-simulation.ts'
import { LongHistory } from './long-history.ts'
import { SmallFollower } from './small-follower.ts'

const seeds = new FreshSeeds(import.meta.url)

const create = (seed: number) => new ArchiveSimulation({ seed })
const steps = (...names: readonly string[]) => names.map((name) => `engine.archive.${name}`)
const isSingleNode = ({ configuration }: ArchiveSimulation): boolean => configuration.cluster.voters === 1

it('a node that dies at the steps of archiving loses and repeats nothing, and every step is reached', () =>
  seeds.reach(create, steps('packed', 'thinned', 'read', 'read-merged', 'expired', 'swept'), {
    where: (run) => {
      const { topics, faults, backend } = run.configuration
      return isSingleNode(run) && topics.some(({ name }) => name.startsWith('brief/')) && faults.deathRatio > 0 && backend.lateRatio > 0
    },
  }))

it('a leader that is isolated during an upload abandons its pack, and nothing is lost or repeated', () =>
  seeds.reach(create, steps('pack-abandoned'), {
    where: ({ configuration: { cluster, faults, hasSessions } }) => isSmallCluster(cluster) && faults.isolationRatio > 0.1 && !hasSessions,
  }))

it('MQTT clients lose nothing on archived topics', () => seeds.pass(create, { where: ({ configuration }) => configuration.hasSessions }))

it('a leader writes packs early when a follower runs low on disk space', () =>
  seeds.each((seed) => new SmallFollower(seed, Number.POSITIVE_INFINITY).outgrowDisk()))

it('a follower whose disk filled during an archive outage restarts and reclaims its space', () =>
  seeds.each((seed) => new SmallFollower(seed).restartInOutage()))

it('a follower whose lag exceeds its free space starts, frees space and catches up', () =>
  seeds.each((seed) => new SmallFollower(seed).comeBackBehind()))

it('a run with archives gives the same hash when it is run again', () => seeds.repeat(create, { where: isSingleNode }))

it('a history of three times the disk is read back whole, and publishers wait while the backend is down', () =>
  seeds.each(async (seed) => {
    const { waitedMs, outageBytes, diskBytes } = await new LongHistory({ seed, historyBytes: 6_000_000, outageMs: 90_000 }).run()
    assert.ok(outageBytes < diskBytes && waitedMs > 30_000, `${outageBytes} bytes were taken, then publishers waited ${waitedMs} ms`)
  }))
