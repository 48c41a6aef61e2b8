// SPDX-License-Identifier: Apache-2.0
// The ports of a tenant's instance. Its components expect to live as long as the process, so closing also silences their timers.

import { AllowedHosts } from '#base/allowed-hosts'
import { must } from '#base/assert'
import { Poller } from '#base/async/poller'
import { TimerGrid } from '#base/async/timer-grid'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Backends } from '#base/port/backends'
import type { Clock } from '#base/port/clock'
import type { Dialer } from '#base/port/dialer'
import type { Logger } from '#base/port/logger'
import type { Metrics } from '#base/port/metrics'
import type { Ports } from '#base/port/ports'

const NO_SERIES = Object.freeze({ add: () => {}, observe: () => {} })

/** The released series describe the node and `default`. Their labels could not tell two tenants' queues or connectors apart. */
export const NO_METRICS: Metrics = Object.freeze({
  counter: () => NO_SERIES,
  gauge: () => {},
  histogram: () => NO_SERIES,
})

export const tenantPorts = (
  { ports, timers }: { readonly ports: Ports; readonly timers: TenantTimers },
  tenant: string,
  isClosed: () => boolean,
  hosts: () => readonly string[],
): Ports => ({
  ...ports,
  ...confinedPorts(ports, hosts),
  authenticationSources: ports.sources,
  clock: closableClock(ports.clock, timers.grid, timers.nextPoller(), isClosed),
  logger: loggerOf(ports.logger, tenant),
  metrics: NO_METRICS,
  // Both are reserved for the node's operator.
  environment: {},
  authorizer: undefined,
})

function confinedPorts({ sources, backends }: Ports, hosts: () => readonly string[]): Pick<Ports, 'allowedHosts' | 'sources' | 'backends'> {
  let entries = hosts()
  let allowed = new AllowedHosts(entries)
  const allowedHosts = (): AllowedHosts => {
    const current = hosts()
    // A new object restarts the connectors, which a change of another setting must not do.
    if (current !== entries && current.join() !== entries.join()) allowed = new AllowedHosts(current)
    entries = current
    return allowed
  }
  const confined = sources.confinedTo(allowedHosts)
  return {
    allowedHosts,
    sources: confined,
    backends: backends && confinedBackends(backends, must(confined.dialer, 'real sockets have a dialer')),
  }
}

const refuse = (): never => {
  throw new PlatformError(ERROR_CODES.notPermitted, "a tenant cannot use the cluster's archives or the node's role")
}

/** What the S3 sink needs. */
const confinedBackends = (backends: Backends, dialer: Dialer): Backends => ({
  web: (authority) => backends.web(authority, dialer),
  digest: (algorithm, parts) => backends.digest(algorithm, parts),
  nodeRole: refuse,
  sql: refuse,
  redis: refuse,
  directory: refuse,
})

const loggerOf = (logger: Logger, tenant: string): Logger => ({
  log: (level, message, fields) => logger.log(level, message, { tenant, ...fields }),
  scope: (name) => loggerOf(logger.scope(name), tenant),
})

/** Longer delays end on a grid, so that the periodic tasks of many tenants share their wake-ups of the event loop. */
const GRID = { fromMs: 250, stepMs: 50 } as const

/** Tenants take turns among several pollers, so that their work does not all fall into one turn of the event loop. */
const POLLERS = { count: 8, offsetMs: 625 } as const

export interface TenantTimers {
  readonly grid: TimerGrid
  nextPoller(): Poller
}

export function tenantTimers(clock: Clock): TenantTimers {
  const pollers = Array.from({ length: POLLERS.count }, (_, at) => new Poller(clock, at * POLLERS.offsetMs))
  let taken = 0
  return { grid: new TimerGrid(clock, GRID.stepMs), nextPoller: () => pollers[taken++ % pollers.length] as Poller }
}

const closableClock = (clock: Clock, grid: TimerGrid, poller: Poller, isClosed: () => boolean): Clock => ({
  monotonic: () => clock.monotonic(),
  realtime: () => clock.realtime(),
  after: (delayMs, fire) =>
    (delayMs < GRID.fromMs || !Number.isFinite(delayMs) ? clock : grid).after(delayMs, () => {
      if (!isClosed()) fire()
    }),
  poller: {
    poll: (intervalMs, fire, isDue) =>
      poller.poll(
        intervalMs,
        () => isClosed() || fire(),
        () => isClosed() || isDue(),
      ),
  },
  endOfJob: (fire) => clock.endOfJob(fire),
  endOfTurn: (fire) => clock.endOfTurn(fire),
  get fastPath() {
    return clock.fastPath
  },
  get coalescer() {
    return clock.coalescer
  },
  expiry: clock.expiry,
})
