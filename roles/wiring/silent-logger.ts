// SPDX-License-Identifier: Apache-2.0
// A logger that discards everything, for components whose callers report the failures.
import type { Logger } from '#base/port/logger'

export const SILENT: Logger = { log: () => undefined, scope: () => SILENT }
