// SPDX-License-Identifier: Apache-2.0
import { it } from 'node:test'
import { FreshSeeds, isSmallCluster } from '../fresh-seeds.ts'
import { GroupSimulation } from './group-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

const create = (seed: number) => new GroupSimulation({ seed })
const isSingleNode = ({ configuration }: GroupSimulation): boolean => configuration.cluster.voters === 1

it('share groups and RocketMQ groups lose only poison jobs, also at the last attempt and in a parked message group', () =>
  seeds.reach(create, ['group.good-last-attempt', 'group.dead-letter', 'group.parked'], {
    where: (run) => isSingleNode(run) && run.configuration.burst > 0 && run.configuration.attemptsMax === 2,
  }))

it('the groups of a cluster lose only poison jobs', () =>
  seeds.pass(create, { where: ({ configuration: { cluster, burst } }) => isSmallCluster(cluster) && burst === 0 }))

it('a seed with groups gives the same run twice', () => seeds.repeat(create, { where: isSingleNode }))
