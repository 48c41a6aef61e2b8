// SPDX-License-Identifier: Apache-2.0
// Remembers the roles of a node beside its data, and refuses a change that would abandon its replicas of the logs (D-021).

import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasLogs } from '#base/node-kind'
import type { Disk } from '#base/port/disk'
import { replaceFile } from '#base/replace-file'
import { decodeCheckedJson, encodeCheckedJson } from '#base/text/checked-json'

const FILE = 'roles'
const BYTES_MAX = 1024

/** Rejects with configInvalid. Data without a readable record, such as that of an earlier release, takes the configured roles. */
export async function recordRoles(disk: Disk, { roles, dataPath }: Pick<Config, 'roles' | 'dataPath'>): Promise<void> {
  const before = await readRoles(disk)
  const dropsEngine = before.includes('engine') && !roles.includes('engine')
  if (dropsEngine || (hasLogs(before) && !hasLogs(roles)))
    throw new PlatformError(
      ERROR_CODES.configInvalid,
      `roles = ${JSON.stringify(roles)}, but ${dataPath} holds replicas of the logs for the role "${dropsEngine ? 'engine' : 'broker'}": ` +
        'keep that role, or add a new node with an empty data_path, then drain and remove this one',
    )
  if (before.join() !== roles.join()) await replaceFile(disk, FILE, encodeCheckedJson({ roles }))
}

async function readRoles(disk: Disk): Promise<readonly string[]> {
  if (!(await disk.exists(FILE))) return []
  const file = await disk.open(FILE, 'open')
  try {
    return decodeCheckedJson<{ readonly roles: readonly string[] }>(await file.read(0, BYTES_MAX))?.roles ?? []
  } finally {
    await file.close()
  }
}
