// SPDX-License-Identifier: Apache-2.0
// Scenarios in which a node must treat a tenant's clients like those of `default`.
import { AdminClient } from '../../../operation/admin-client.ts'
import type { BrokerScenario } from './scenario.ts'
import { ScriptedClient } from './scripted-client.ts'

const SETTLE_MS = 5_000

export const TENANT_SCENARIOS: readonly BrokerScenario[] = [
  {
    name: "a tenant's client fails over, and the message that it left behind does not follow its next one",
    settings: ['cluster.disconnect_without_quorum=true'],
    play: async (stage) => {
      const { cluster, random, world } = stage
      await world.runUntil(new AdminClient(cluster, random, 'acme').createTenant())
      await stage.runFor(SETTLE_MS)
      const home = random.pick(cluster.nodes())
      const other = random.pick(stage.others(home))
      const [device, listener] = [new ScriptedClient(stage, 'device'), new ScriptedClient(stage, 'listener')]
      await listener.connect(other)
      await listener.subscribe('state')
      await device.connect(home)
      device.publish('state', 'first', 1)
      await device.gets('puback')
      await stage.act(() => stage.isolate(home))
      await stage.runFor(random.range(0, 2_000))
      device.publish('state', 'stale', 1)
      await stage.until('the device is disconnected', () => device.isLost)
      await device.connect(other)
      device.publish('state', 'last', 1)
      await device.gets('puback')
      stage.rejoin(home)
      await stage.runFor(SETTLE_MS)
      listener.checkGot('first', 'last')
    },
  },
]
