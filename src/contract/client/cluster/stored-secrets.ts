// SPDX-License-Identifier: Apache-2.0
// Cluster tables whose secrets are encrypted before they are proposed, with a key that the nodes share and no backup holds (D-3960).
import type { ClusterTable, ClusterTables } from './cluster-table.ts'

export interface SecretEntry {
  /**
   * Set while this node lacks the key. The entry then has no secrets, and this is their ciphertext. Writing the entry back with this
   * member keeps them for when the key returns.
   */
  readonly encrypted?: string | undefined
}

/** Describes a table with secrets. */
export interface SecretForm<Entry extends SecretEntry> {
  readonly table: string
  /** As in `ClusterTables.table`. Must accept the result of `withoutSecrets`. */
  read(value: unknown): Entry | undefined
  /** The part of the entry that is stored in clear text. */
  withoutSecrets(entry: Entry): Entry
  /** Names the secrets of an entry for an operator who has to enter them again. Undefined if nobody has to. */
  describe(name: string, entry: Entry): string | undefined
}

export interface StoredSecrets {
  /** False until an upgrade from a release without encryption is finalized. */
  readonly isEncrypting: boolean
  /** Like `ClusterTables.table`. Its listeners also hear of the entries that a late key has decrypted. */
  open<Entry extends SecretEntry>(tables: Pick<ClusterTables, 'table'>, form: SecretForm<Entry>): ClusterTable<Entry>
  /** Resolves when this node has all keys that a quorum has, and can encrypt. Rejects with notReady without a quorum. */
  prepare(): Promise<void>
}

export const KEY_FILE = 'encryption.key'
