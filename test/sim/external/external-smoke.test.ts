// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of nodes with external topics.
import { it } from 'node:test'
import { FreshSeeds, isSmallCluster } from '../fresh-seeds.ts'
import { ExternalSimulation } from './external-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

const create = (seed: number) => new ExternalSimulation({ seed })
const steps = (...names: readonly string[]) => names.map((name) => `engine.intake.${name}`)
const isSingleNode = ({ configuration }: ExternalSimulation): boolean => configuration.cluster.voters === 1
const hasMqttClients = ({ configuration }: ExternalSimulation): boolean => configuration.kafka === undefined

it('external topics lose nothing when uploads return after their epoch is closed, and leave no object behind', () =>
  seeds.reach(create, steps('pinned', 'late-pointer', 'released', 'closed', 'unpinned', 'swept'), {
    where: (run) => isSingleNode(run) && hasMqttClients(run) && run.configuration.externalFaults.zombieRatio > 0.05,
  }))

it('Kafka transactions on external topics process every input exactly once', () =>
  seeds.pass(create, { where: (run) => isSingleNode(run) && !hasMqttClients(run) }))

it('live delivery in a cluster waits for the store, and loses nothing', () =>
  seeds.reach(create, ['engine.external.live-held'], { where: (run) => isSmallCluster(run.configuration.cluster) && hasMqttClients(run) }))

it('a local topic goes on while the stores are down for a minute', () =>
  seeds.reach(create, ['local.delivered-in-outage'], {
    where: (run) => isSingleNode(run) && hasMqttClients(run) && run.configuration.externalFaults.longOutage !== undefined,
  }))

it('a run with external topics has the same trace when it is run again', () => seeds.repeat(create, { where: isSingleNode }))
