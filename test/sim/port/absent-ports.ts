// SPDX-License-Identifier: Apache-2.0
// The ports that only a real process, a tenant, an embedded node or an aged run has.
import type { Ports } from '#base/port/ports'

export const ABSENT_PORTS = {
  dataDirectory: undefined,
  http: undefined,
  loadGrpc: undefined,
  authenticationSources: undefined,
  allowedHosts: undefined,
  threads: undefined,
  backends: undefined,
  authorizer: undefined,
  environment: {},
  counterStart: 0,
} as const satisfies Partial<Ports>
