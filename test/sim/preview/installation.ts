// SPDX-License-Identifier: Apache-2.0
// A node as its operator and its clients see it. The simulator and a real process both provide one.
import type { AdminRequest } from '../operation/admin-client.ts'
import type { SimNetwork } from '../port/network.ts'
import type { SimRandom } from '../world/random.ts'
import type { World } from '../world/world.ts'

export const PASSWORD = 'correct horse'
/** A superuser whom no change touches. */
export const OBSERVER = 'observer'
export const TENANT = 'acme'
/** Longer than the longest age that is meant to pass, and a round of retention after it. */
export const SETTLE_MS = 8_000

/** A default age that passes while a change settles. */
export const SHORT_AGE = '2s'

export type DrawnSettings = ReturnType<typeof drawSettings>

export interface Reply<Body> {
  /** Undefined if the request has succeeded. */
  readonly refusal?: string
  readonly body: Body
}

export interface Installation {
  readonly world: Pick<World, 'schedule' | 'nowMs' | 'trace'>
  readonly network: Pick<SimNetwork, 'connect'>
  /** As `drawSettings` has returned them. */
  readonly settings: DrawnSettings
  readonly ports: Readonly<Record<'mqtt' | 'kafka' | 'amqp', number>>
  request<Body>(route: string, request: AdminRequest, tenant: string | undefined): Promise<Reply<Body>>
}

export const sleep = ({ world }: Installation, ms: number): Promise<void> =>
  new Promise((resolve) => world.schedule('client', undefined, ms, resolve))

/** The node's settings, apart from its ports and directory. The bulk messages nearly reach a `sizeLimit` of 1 MiB. */
export const drawSettings = (random: SimRandom, sizeLimit?: string) => ({
  engine: {
    stripes: 1,
    default_storage: random.pick(['segment', 'rocksdb']),
    segment_bytes: '1MiB',
    retention: {
      check_interval: '1s',
      max_age: random.pick(['7d', '7d', SHORT_AGE]),
      max_bytes: sizeLimit ?? random.pick(['1GiB', '1MiB']),
    },
  },
  topic: ['plant/#', 'bulk/#'].map((filter) => ({ filter, max_age: '7d' })),
  mqtt: { max_connect_rate: 0 },
  kafka: { plain_without_tls: true, auto_create_topics: false },
  security: {
    users: [{ user_name: OBSERVER, password: PASSWORD, superuser: true }],
    scram_iterations: 4096,
    login_attempts_max: 0,
  },
})
