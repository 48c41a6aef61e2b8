// SPDX-License-Identifier: Apache-2.0
import { it } from 'node:test'
import { FreshSeeds } from '../../fresh-seeds.ts'
import { UnreadSimulation } from './unread-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

const create = (seed: number) => new UnreadSimulation({ seed })

it('durable readers get every message although the default limits have passed it, and history still goes', () =>
  seeds.pass(create, { where: ({ configuration: { plan } }) => plan.nodes === 'one' && plan.hasEarlyReaders && !plan.hasSmallDisks }))

it('a backlog that fills the disk stops only its own publisher, until it is released', () =>
  seeds.pass((seed) => new UnreadSimulation({ seed, scenario: 'a forgotten session fills the disk' })))
