// SPDX-License-Identifier: Apache-2.0
// From a table to the place that it means: its secrets are read when it is first used, and kept out of all that is told about it.
import { type ArchiveRow, expectedOfUrl } from '#base/config/check/archive-check'
import { ARCHIVE_DEFAULTS } from '#base/config/section/archive-schema'
import { messageOf } from '#base/error'
import { percentDecoded } from '#base/text/percent-decoded'
import { fillSecrets, SECRETS_DIRECTORY, shownUrl } from '#base/text/secret-reference'
import { type ArchivePorts, misconfigured, type Place } from './backend.ts'

const SECRET_KEYS = ['url', 'accessKey', 'secretKey', 'sessionToken', 'password'] as const

/** Rejects with configInvalid. Archives are defined in the configuration of the node alone, so unlike connectors they may refer to any variable and any file. */
export async function readPlace({ environment = {}, files }: ArchivePorts, dataPath: string, row: ArchiveRow): Promise<Place> {
  const read = (path: string): Promise<string> => files.read(path).then(String, (error) => Promise.reject(misconfigured(messageOf(error))))
  const secretOf = async (kind: string, name: string): Promise<string> => {
    if (kind === 'file') return (await read(name.startsWith('/') ? name : `${dataPath}/${SECRETS_DIRECTORY}/${name}`)).trimEnd()
    const value = Object.hasOwn(environment, name) ? environment[name] : undefined
    if (value === undefined) throw misconfigured(`this node was started without the variable ${name}`)
    return value
  }
  const filled: { -readonly [Key in keyof Place]: Place[Key] } = { ...row }
  for (const key of SECRET_KEYS) {
    const text = row[key]
    if (text !== undefined) filled[key] = await fillSecrets(text, secretOf)
  }
  const expected = filled.url === undefined ? undefined : expectedOfUrl(row, filled.url)
  if (expected !== undefined) throw misconfigured(`url: expected ${expected}`)
  if (row.ca !== undefined) filled.authority = await read(row.ca)
  if (filled.authority?.includes('-----BEGIN CERTIFICATE-----') === false) throw misconfigured(`${row.ca} has no certificate in PEM`)
  return filled
}

/** Servers and their clients quote what they were given. */
export function withoutSecrets(message: string, { url, accessKey, secretKey, sessionToken, password }: Place): string {
  const address = url === undefined ? undefined : new URL(url)
  const inUrl = [address?.password, percentDecoded(address?.password ?? ''), address?.searchParams.get('password')]
  const secrets = [sessionToken, secretKey, accessKey, password, encodeURIComponent(password ?? ''), ...inUrl]
  return secrets.reduce<string>((text, secret) => (secret ? text.replaceAll(secret, '…') : text), message)
}

/** Where an archive is, for people. */
export function describePlace({ type, path = '', url, bucket, prefix, region, table = ARCHIVE_DEFAULTS.table }: ArchiveRow): string {
  const server = url === undefined ? `Amazon, ${region}` : shownUrl(url)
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
