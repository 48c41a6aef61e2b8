// SPDX-License-Identifier: Apache-2.0
// Wraps the disk and the key-value store, so that writes wait while the disk is full and are timed while it is not.
import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import type { Disk } from '#base/port/disk'
import type { Ports } from '#base/port/ports'
import { META_RANGE } from '#meta'
import {
  type DiskHealth,
  DiskMonitor,
  DiskProbe,
  type DiskReserve,
  MonitoredDisk,
  MonitoredKv,
  RetryingDisk,
  SpaceGuardedKv,
  SpareFile,
  WriteBehindKv,
} from '#raft'

export interface NodeStorage extends Pick<Ports, 'disk' | 'kv'> {
  /** Not timed: for snapshots, which can take seconds to sync on a healthy disk. */
  readonly bulkDisk: Disk
  readonly health: DiskHealth
  /** Start before anything that writes. */
  readonly components: readonly Component[]
}

/** `isProbed` keeps the measurement current while the node is idle. Only cluster members that store messages have a `reserve`. */
export function composeStorage(ports: Ports, alarms: Alarms, isProbed: boolean, reserve: DiskReserve | undefined): NodeStorage {
  const { clock } = ports
  const spare = new SpareFile(ports, (sizeBytes) => reserve?.appendsWaitBelow(sizeBytes) ?? 0)
  const onFull = (): Promise<void> => spare.onFull()
  const isCorrupt = (): boolean => ports.kv.knownFlaw?.() !== undefined
  const monitor = new DiskMonitor(clock, alarms, () => spare.isOutOfSpace, isCorrupt)
  const monitored = new MonitoredDisk(ports.disk, monitor)
  const kv = new WriteBehindKv(new SpaceGuardedKv(new MonitoredKv(ports.kv, monitor), ports.disk, clock, onFull), ports, META_RANGE)
  return {
    disk: new RetryingDisk(monitored, clock, onFull),
    bulkDisk: new RetryingDisk(ports.disk, clock, onFull),
    kv,
    health: monitor,
    components: [spare, monitor, kv, ...(isProbed ? [new DiskProbe(monitored, clock)] : [])],
  }
}
