// SPDX-License-Identifier: Apache-2.0
// What a connection has from the listener by which it came in. One serves all connections of a listener.
import type { ListenerAdmission } from '#base/config/listener'
import type { Channel } from '#base/port/network'
import type { ListenerTraffic } from '#broker'

export interface Entrance<Connection> {
  /** Its name. */
  readonly listener: string
  readonly admission: ListenerAdmission
  readonly traffic: ListenerTraffic
  /** The connection has ended, and its channel is closed. */
  gone(connection: Connection, channel: Channel): void
}
