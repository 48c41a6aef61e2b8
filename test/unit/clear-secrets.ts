// SPDX-License-Identifier: Apache-2.0
// Opens tables with secrets without a cipher, for tests of their users.
import type { StoredSecrets } from '#contract/client/cluster/stored-secrets'

export const CLEAR_SECRETS: StoredSecrets = {
  isEncrypting: true,
  open: (tables, { table, read }) => tables.table(table, read),
  prepare: async () => {},
}
