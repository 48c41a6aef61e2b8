// SPDX-License-Identifier: Apache-2.0
// Resolves the secrets of an `[[archive]]` table, and redacts them from messages.

import { type ArchiveRow, checkUrls } from '#base/config/check/archive-check'
import { ARCHIVE_DEFAULTS } from '#base/config/section/archive-schema'
import { messageOf } from '#base/error'
import type { Mutable } from '#base/mutable'
import { maskUrl } from '#base/secret/mask'
import { redactor, secretsOfUrl } from '#base/secret/redaction'
import { fillSecrets, readSecrets, secretPath } from '#base/secret/reference'
import { type ArchiveLocation, type ArchivePorts, misconfigured } from './backend.ts'

const SECRET_KEYS = ['url', 'accessKey', 'secretKey', 'sessionToken', 'webIdentityTokenFile', 'roleArn', 'stsUrl', 'password'] as const

/**
 * Rejects with configInvalid. Archives come only from the node's configuration, so unlike connectors they may reference any variable
 * or file.
 */
export async function resolveLocation(
  { environment = {}, files }: ArchivePorts,
  dataPath: string,
  row: ArchiveRow,
): Promise<ArchiveLocation> {
  const read = (path: string): Promise<Buffer> => files.read(path).catch((error) => Promise.reject(misconfigured(messageOf(error))))
  const texts = SECRET_KEYS.flatMap((key) => row[key] ?? [])
  const values = await readSecrets(texts, environment, (name) => read(secretPath(dataPath, name)))
  const filled: Mutable<ArchiveLocation> = { ...row }
  for (const key of SECRET_KEYS) {
    const text = row[key]
    if (text !== undefined) filled[key] = fillSecrets(text, values)
  }
  const [conflict] = checkUrls(filled)
  if (conflict !== undefined) throw misconfigured(`${conflict.path}: expected ${conflict.expected}`)
  if (row.ca !== undefined) filled.authority = String(await read(row.ca))
  if (filled.authority?.includes('-----BEGIN CERTIFICATE-----') === false) throw misconfigured(`${row.ca} has no certificate in PEM`)
  return filled
}

/** Server and client errors may quote credentials. */
export function withoutSecrets(message: string, location: ArchiveLocation): string {
  const { url, accessKey, secretKey, sessionToken, webIdentityTokenFile, roleArn, password } = location
  // If `password` is set, a lone name in the URL is a user name and not a token.
  const address = password === undefined ? url : url?.replace(/\/\/[^:/@]*@/, '//')
  // A token file that is mistakenly written as ${file:…} resolves to the token itself.
  return redactor([accessKey, secretKey, sessionToken, webIdentityTokenFile, roleArn, password, ...secretsOfUrl(address)])(message)
}

/** A human-readable location, without secrets. */
export function describeLocation({ type, path = '', url, bucket, prefix, region, table = ARCHIVE_DEFAULTS.table }: ArchiveRow): string {
  const server = url === undefined ? `Amazon, ${region}` : maskUrl(url)
  switch (type) {
    case 'directory':
      return path
    case 's3':
      return `s3://${bucket}/${prefix ?? ''} at ${server}`
    case 'postgresql':
    case 'mysql':
      return `table ${table} at ${server}`
    case 'redis':
      return prefix === undefined ? server : `keys ${prefix} at ${server}`
  }
}
