// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of runs with continuous backup.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { FreshSeeds } from '../fresh-seeds.ts'
import { PointSimulation } from './point-simulation.ts'
import { Vault } from './vault.ts'

const seeds = new FreshSeeds(import.meta.url)

const create = (seed: number) => new PointSimulation({ seed, drawsInstallation: true })

/** One node under faults, which is the quickest to run. */
const isFaultyNode = ({ configuration, cluster }: PointSimulation): boolean =>
  configuration.backup === undefined && cluster.configuration.voters === 1

const settingsOf = ({ configuration: { points } }: PointSimulation) => (points instanceof Vault ? points.configuration : assert.fail())

it('points of queues stay whole under faults and pruning, and one replaces the cluster', () =>
  seeds.reach(create, ['backup.progress', 'backup.bases.renewal', 'backup.pruned', 'operation.restore.collected'], {
    where: (run) => run.configuration.workload === 'queues' && run.configuration.backup === undefined && settingsOf(run).hasBacklog,
  }))

it('a point stays whole although an earlier manifest with its number was never accepted', () =>
  seeds.reach(create, ['points.same-number'], {
    where: (run) => {
      const { backend, backup } = settingsOf(run)
      return isFaultyNode(run) && backend.lossRatio > 0.01 && backend.lateRatio > 0.01 && backup.interval === 1_000
    },
  }))

it('the packs and intake objects of external topics outlive the points that need them', () =>
  seeds.reach(create, ['points.with-archived-objects', 'backup.pruned', 'operation.restore.collected'], {
    where: ({ configuration }) => configuration.workload === 'external' && configuration.backup === 'image',
  }))

it('a point that the status calls ok restores, although objects were lost and corrupted', () =>
  seeds.reach(create, ['points.object-lost', 'points.object-corrupted', 'points.ok-after-damage'], {
    where: (run) => isFaultyNode(run) && settingsOf(run).faults.damagePeriodMs > 0 && settingsOf(run).backend.delayMs <= 10,
  }))
