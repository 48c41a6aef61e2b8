// SPDX-License-Identifier: Apache-2.0
// Creates the `admin` operator of a new cluster. There is no default password: it is configured or randomly generated.
import { parseStoredPassword, verifyPassword } from '#base/password'
import type { Ports } from '#base/port/ports'
import type { ClusterTable } from '#contract/client/cluster/cluster-table'
import { ADMIN_PASSWORD_FILE } from '#contract/http/admin-files'
import type { Operator } from './operator.ts'

export const FIRST_OPERATOR = 'admin'
const PASSWORD_BYTES = 18

export interface Operators {
  readonly operators: ClusterTable<Operator>
  /** Builds an operator record with a hashed password, without storing it. */
  prepare(role: Operator['role'], password: string, createdMs?: number): Promise<Operator>
}

type BootstrapPorts = Pick<Ports, 'disk' | 'random' | 'hashing' | 'logger'>

/** `configured` is the password from the configuration, or ''. It is applied on every start, which allows resetting a lost password. */
export async function ensureFirstOperator(access: Operators, ports: BootstrapPorts, configured: string): Promise<void> {
  if (configured !== '') await usePassword(access, ports, configured)
  else if (access.operators.entries.size === 0) await generatePassword(access, ports)
}

async function usePassword(access: Operators, ports: BootstrapPorts, configured: string): Promise<void> {
  const before = access.operators.entries.get(FIRST_OPERATOR)
  const stored = before === undefined ? undefined : parseStoredPassword(before.password)
  if (stored !== undefined && (await verifyPassword(ports.hashing, Buffer.from(configured), stored))) return
  const operator = await access.prepare('admin', configured, before?.createdMs)
  if (before !== undefined) await access.operators.put(FIRST_OPERATOR, operator)
  // A node starting concurrently may have added the operator already; overwriting it would invalidate its tokens.
  else if (!(await access.operators.add(FIRST_OPERATOR, operator))) await usePassword(access, ports, configured)
}

async function generatePassword(access: Operators, { disk, random, logger }: BootstrapPorts): Promise<void> {
  const password = random.bytes(PASSWORD_BYTES).toString('base64url')
  // The file is written before the operator is stored, so a crash in between only makes the next start generate a new password.
  if (await disk.exists(ADMIN_PASSWORD_FILE)) await disk.remove(ADMIN_PASSWORD_FILE)
  const file = await disk.open(ADMIN_PASSWORD_FILE, 'create')
  try {
    await file.write(0, [Buffer.from(`${password}\n`)])
    await file.sync()
  } finally {
    await file.close()
  }
  await disk.syncDirectory('')
  const isFirst = await access.operators.add(FIRST_OPERATOR, await access.prepare('admin', password))
  if (isFirst)
    logger.log('info', `the password of the operator ${FIRST_OPERATOR} was written to a file`, { file: disk.fullPath(ADMIN_PASSWORD_FILE) })
  else await disk.remove(ADMIN_PASSWORD_FILE)
}
