// SPDX-License-Identifier: Apache-2.0
// A simulated node: production's composition with seeded settings.
import { loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { fitToDisk } from '#base/disk-limits'
import { composeNode } from '../../roles/compose/node.ts'
import { type ComposeConfigured, MQTT_PORT } from './simulation.ts'
import { SimFailure } from './world/world.ts'

/** Larger than any run fills. */
const DISK_BYTES = 1024 ** 4

export const composeProduction: ComposeConfigured = ({ settings }, onRoutes) => {
  const config = configOf([...settings, `mqtt.tcp_port=${MQTT_PORT}`, 'mqtt.ws_port=0', 'http_port=0'])
  return (ports, unready) =>
    composeNode(ports, config, {
      unready,
      onRoutes,
      warnings: () => [],
      rollbackRisks: async () => [],
      metrics: { contentType: 'text/plain', exposition: async () => '' },
    })
}

function configOf(settings: readonly string[]): Config {
  const outcome = loadConfig({ settings })
  if (outcome.kind === 'loaded') return fitToDisk(outcome.config, DISK_BYTES)
  throw new SimFailure(`the drawn configuration is refused: ${JSON.stringify(outcome.problems)}`)
}
