// SPDX-License-Identifier: Apache-2.0
// The identity of a node's data: an id drawn at the first start, and the settings that the data was laid out with (R35).
//
// The file has two lines: JSON {"version", "diskId", "settings"}, and the CRC-32C of the first in hexadecimal. It is written once, before anything
// else is, and read at each start, before anything else is opened.
import { assert } from '#base/assert'
import { type Config, type KeyPlace, keysOf, SCHEMA } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import type { Random } from '#base/port/random'
import { replaceFile } from '#base/replace-file'
import { decodeCheckedJson, encodeCheckedJson } from '#base/text/checked-json'

export interface Identity {
  /** Unique in the world, and never the same again: a node that lost its data is another member (R35). */
  readonly diskId: string
  /** The fixed settings by path. */
  readonly settings: ReadonlyMap<string, unknown>
}

export interface IdentityPlace {
  /** As the user named it. */
  readonly dataPath: string
  /** Directories that hold data when there is anything in them. */
  readonly dataDirectories: readonly string[]
}

export const IDENTITY_FILE = 'identity'
const VERSION = 1
const BYTES_MAX = 65_536
const FIXED: readonly KeyPlace[] = keysOf(SCHEMA).filter(({ key }) => key.fixed)

/**
 * The identity of the data on the disk, created when there is no data yet. Rejects with configInvalid when the configuration does not fit the data,
 * with dataDamaged when the identity is lost or unreadable, and with dataVersion when a newer version has written it.
 */
export async function openIdentity(disk: Disk, random: Random, config: Config, place: IdentityPlace): Promise<Identity> {
  const { dataPath } = place
  if (!(await disk.exists(IDENTITY_FILE))) {
    await requireNoData(disk, place)
    const identity = { diskId: drawUuid(random), settings: new Map(FIXED.map((fixed) => [fixed.path, configured(config, fixed)])) }
    await replaceFile(disk, IDENTITY_FILE, encodeIdentity(identity))
    return identity
  }
  return acceptIdentity(await readIdentity(disk), config, dataPath)
}

/** The identity in the file. Throws, as `openIdentity` rejects, when it is not one, or the configuration does not fit it. */
export function acceptIdentity(bytes: Buffer, config: Config, dataPath: string): Identity {
  const identity = decodeIdentity(bytes)
  if (identity === 'damaged')
    throw new PlatformError(ERROR_CODES.dataDamaged, `${dataPath}/${IDENTITY_FILE} is damaged: restore it from a copy of this node's data`)
  if (identity === 'newer')
    throw new PlatformError(ERROR_CODES.dataVersion, `${dataPath}/${IDENTITY_FILE} is of a newer version of RobustMQ: start that version`)
  const mismatches = mismatchesOf(identity, config)
  if (mismatches.length > 0)
    throw new PlatformError(
      ERROR_CODES.configInvalid,
      `${mismatches.join('; ')}: set what the data in ${dataPath} was created with, or start a new node with an empty data_path`,
    )
  return identity
}

async function requireNoData(disk: Disk, { dataPath, dataDirectories }: IdentityPlace): Promise<void> {
  for (const directory of dataDirectories) {
    if ((await disk.list(directory)).length === 0) continue
    throw new PlatformError(
      ERROR_CODES.dataDamaged,
      `${dataPath}/${IDENTITY_FILE} is missing, but there is data in ${dataPath}/${directory}: restore it from a copy of this node's data, or start a new node with an empty data_path`,
    )
  }
}

/** A setting that the file does not name was not fixed when it was written: the data was laid out as by its default. */
function mismatchesOf({ settings }: Identity, config: Config): readonly string[] {
  return FIXED.flatMap((fixed) => {
    const { path, key } = fixed
    const recorded = settings.get(path) ?? key.default
    const wanted = configured(config, fixed)
    return recorded === wanted ? [] : [`${path} = ${key.format(wanted)}, but the data was created with ${path} = ${key.format(recorded)}`]
  })
}

const configured = (config: Config, { names }: KeyPlace): unknown =>
  names.reduce<unknown>((section, name) => (section as Readonly<Record<string, unknown>>)[name], config)

async function readIdentity(disk: Disk): Promise<Buffer> {
  const file = await disk.open(IDENTITY_FILE, 'open')
  try {
    return await file.read(0, BYTES_MAX)
  } finally {
    await file.close()
  }
}

export function encodeIdentity({ diskId, settings }: Identity): Buffer {
  const bytes = encodeCheckedJson({ version: VERSION, diskId, settings: Object.fromEntries(settings) })
  assert(bytes.length < BYTES_MAX, 'an identity is small')
  return bytes
}

export function decodeIdentity(bytes: Buffer): Identity | 'damaged' | 'newer' {
  const written = decodeCheckedJson<{ readonly version: number; readonly diskId: string; readonly settings: object }>(bytes)
  if (written === undefined) return 'damaged'
  if (written.version > VERSION) return 'newer'
  const settings = new Map(Object.entries(written.settings))
  const isKnown = (path: string): boolean => FIXED.some((fixed) => fixed.path === path)
  return [...settings.keys()].every(isKnown) ? { diskId: written.diskId, settings } : 'newer'
}

/** Version 4 of RFC 9562. */
function drawUuid(random: Random): string {
  const bytes = random.bytes(16)
  bytes.writeUInt8((bytes.readUInt8(6) & 0x0f) | 0x40, 6)
  bytes.writeUInt8((bytes.readUInt8(8) & 0x3f) | 0x80, 8)
  return bytes.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5')
}
