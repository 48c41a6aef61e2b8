// SPDX-License-Identifier: Apache-2.0
// For parts whose failures are told by those who use them.
import type { Logger } from '#base/port/logger'

export const SILENT: Logger = { log: () => undefined, scope: () => SILENT }
