// SPDX-License-Identifier: Apache-2.0
import { it } from 'node:test'
import { FreshSeeds } from '../fresh-seeds.ts'
import { RetentionSimulation } from './retention-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

const create = (seed: number) => new RetentionSimulation({ seed })

/** The first line of the configuration has the layout. */
const isSingleNode = ({ configuration }: RetentionSimulation): boolean => /"voters":1\b/.test(configuration[0] ?? '')
const hasTenant = ({ configuration }: RetentionSimulation): boolean => /"tenant":/.test(configuration[0] ?? '')

it('under changing settings, no message goes earlier than explained, and none stays for ever', () =>
  seeds.pass(create, { count: 2, where: (run) => isSingleNode(run) && !hasTenant(run) }))

it("the same holds for a tenant's messages", () => seeds.pass(create, { where: (run) => isSingleNode(run) && hasTenant(run) }))
