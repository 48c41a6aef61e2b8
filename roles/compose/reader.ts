// SPDX-License-Identifier: Apache-2.0
// Composes a standalone node that only reads its data, for a rescue. No broker, protocol or queue leader starts, so nothing expires, no
// lease ends and no will message is published (D-4100).
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import { ConfiguredArchives } from '#storage'
import type { NodeView } from '../wiring/admin.ts'
import { PROTOCOLS } from './messaging.ts'
import { composeData, composeRaft } from './node.ts'

export function composeReader(basePorts: Ports, config: Config, view: NodeView) {
  const archives = new ConfiguredArchives(basePorts, config)
  const { first, ports, host, stores, alarms } = composeRaft(basePorts, config, undefined, archives)
  const { meta, restored, time, backupState, tenants, engine, messaging } = composeData(
    ports,
    config,
    view,
    host,
    stores,
    alarms,
    PROTOCOLS,
  )
  const { unstarted } = messaging
  engine.nodeQueues.server.stop()
  const components: readonly Component[] = [...first, archives, host, meta, restored, time, backupState, tenants, ...unstarted.storage]
  return { ...unstarted, components, tenants, restoration: meta.restoration, queues: engine.nodeQueues }
}
