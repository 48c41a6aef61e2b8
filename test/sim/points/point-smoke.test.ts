// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of runs with continuous backup.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { FreshSeeds } from '../fresh-seeds.ts'
import { PointSimulation } from './point-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

const create = (seed: number) => new PointSimulation({ seed, drawsInstallation: true })

it('points of queues stay whole under faults and pruning, and one replaces the cluster', () =>
  seeds.reach(create, ['backup.progress', 'backup.bases.renewal', 'backup.pruned', 'operation.restore.collected'], {
    where: ({ configuration }) => configuration.workload === 'queues' && configuration.backup === undefined,
  }))

it('a point stays whole although an earlier manifest with its number was never accepted', () => assert.doesNotReject(create(49).run()))

it('the packs and intake objects of external topics outlive the points that need them', () =>
  seeds.reach(create, ['points.with-archived-objects', 'backup.pruned', 'operation.restore.collected'], {
    where: ({ configuration }) => configuration.workload === 'external' && configuration.backup === 'image',
  }))
