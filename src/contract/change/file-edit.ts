// SPDX-License-Identifier: Apache-2.0
// What a migration needs from the operator, because it cannot rewrite a configuration file.
import type { TenantId } from '../record/tenant.ts'

/** A table of the configuration file whose stored object would lose data, or give other results, without the edit. */
export interface FileEdit {
  readonly list: 'connector' | 'tenant'
  readonly name: string
  /** The cause, and the line to add or change. */
  readonly text: string
}

/** The values in the key-value store of a tenant, by default `default`, whose keys begin with `prefix`, from a running node or from its disk. */
export type StoredValues = (prefix: string, tenant?: TenantId) => Promise<ReadonlyMap<string, Buffer>>
