// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of runs with a rule and a link.
import { it } from 'node:test'
import { FreshSeeds } from '../fresh-seeds.ts'
import { LinkSimulation } from './link-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

it('a rule and a link copy each message once, also when the link reconnects', () =>
  seeds.reach(
    (seed) => ({
      async run() {
        const probes = await new LinkSimulation({ seed }).run()
        return new Map(probes).set('link.reconnections', Math.max(0, (probes.get('link.connections') ?? 0) - 1))
      },
    }),
    ['link.inputs', 'link.reconnections'],
    { count: 2 },
  ))
