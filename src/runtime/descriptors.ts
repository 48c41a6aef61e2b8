// SPDX-License-Identifier: Apache-2.0
// Budgets the process's file descriptors. Storage gets a reserve, so that client sockets cannot starve it.
import { readFileSync, statSync } from 'node:fs'

export interface DescriptorBudget {
  /** Tables that RocksDB keeps open. */
  readonly tables: number
  /** Connections to the admin port. */
  readonly admin: number
  /** Sockets of clients. */
  readonly sockets: number
}

/** For the write-ahead log, idle and busy files of logs, certificates, other nodes and what Node.js itself opens. */
const RESERVED_COUNT = 192
const ADMIN_MIN = 64
const ADMIN_MAX = 512
const TABLES_MIN = 32
const TABLES_MAX = 1000
/** Minimum share for sockets when the reserve would take the whole limit. */
const SOCKETS_SHARE_MIN = 0.25

export function budgetDescriptors(limit: number): DescriptorBudget {
  const tables = Math.max(TABLES_MIN, Math.min(TABLES_MAX, Math.floor(limit / 16)))
  const admin = Math.max(ADMIN_MIN, Math.min(ADMIN_MAX, Math.floor(limit / 16)))
  return { tables, admin, sockets: Math.max(Math.floor(limit * SOCKETS_SHARE_MIN), limit - RESERVED_COUNT - tables - admin) }
}

/** Linux 6.2 and later report the count without a directory listing; 0 elsewhere. */
export const openDescriptors = (): number => statSync('/proc/self/fd', { throwIfNoEntry: false })?.size ?? 0

/** The effective open-file limit (ulimit -n), which Node.js has already raised. Infinity if unlimited or unknown. */
export function descriptorLimit(): number {
  const limit = process.platform === 'linux' ? limitOfLinux() : limitOfReport()
  return limit > 0 ? limit : Number.POSITIVE_INFINITY
}

function limitOfLinux(): number {
  try {
    return Number(/^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1])
  } catch {
    return limitOfReport()
  }
}

/** A slower, portable fallback. */
function limitOfReport(): number {
  const { userLimits } = process.report.getReport() as { readonly userLimits?: { readonly open_files?: { readonly soft: unknown } } }
  return Number(userLimits?.open_files?.soft)
}
