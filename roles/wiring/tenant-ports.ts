// SPDX-License-Identifier: Apache-2.0
// The ports of a tenant's instance. Its components expect to live as long as the process, so closing also silences their timers.
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Metrics } from '#base/port/metrics'
import type { Ports } from '#base/port/ports'

/** The released series describe the node and `default`. Their labels could not tell two tenants' queues or connectors apart. */
const NO_METRICS: Metrics = Object.freeze({
  counter: () => ({ add: () => {} }),
  gauge: () => {},
  histogram: () => ({ observe: () => {} }),
})

export const tenantPorts = (ports: Ports, tenant: string, isClosed: () => boolean): Ports => ({
  ...ports,
  clock: closableClock(ports.clock, isClosed),
  logger: loggerOf(ports.logger, tenant),
  metrics: NO_METRICS,
  // Both belong to whoever runs the node.
  environment: {},
  authorizer: undefined,
})

const loggerOf = (logger: Logger, tenant: string): Logger => ({
  log: (level, message, fields) => logger.log(level, message, { tenant, ...fields }),
  scope: (name) => loggerOf(logger.scope(name), tenant),
})

const closableClock = (clock: Clock, isClosed: () => boolean): Clock => ({
  monotonic: () => clock.monotonic(),
  realtime: () => clock.realtime(),
  after: (delayMs, fire) =>
    clock.after(delayMs, () => {
      if (!isClosed()) fire()
    }),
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
