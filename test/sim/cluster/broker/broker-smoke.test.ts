// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of a cluster that serves MQTT clients.
import { it } from 'node:test'
import { FreshSeeds } from '../../fresh-seeds.ts'
import { BrokerSimulation } from './broker-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

const create = (seed: number) => new BrokerSimulation({ seed })

it('T13: a cluster of brokers meets every guarantee, and replicas are equal', () => seeds.pass(create, { count: 2 }))

it('an engine joins, a node is replaced and a disk reaches its limit under faults: every guarantee holds', () =>
  seeds.reach(
    (seed) => new BrokerSimulation({ seed, scales: true }),
    ['add', 'promote', 'votes', 'drain', 'remove', 'disk'].map((step) => `operator.${step}`),
  ))

it('T5: a cluster of brokers gives the same hash when it is run again', () => seeds.repeat(create))
