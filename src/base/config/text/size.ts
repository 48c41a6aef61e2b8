// SPDX-License-Identifier: Apache-2.0
// Parses and formats sizes such as '64MiB'.

const UNITS_BYTES = [
  ['TiB', 1024 ** 4],
  ['GiB', 1024 ** 3],
  ['MiB', 1024 ** 2],
  ['KiB', 1024],
  ['B', 1],
] as const

/** Returns bytes, or undefined if invalid. All units are powers of 1024: '10GB', '10Gi' and '10g' equal '10GiB'. */
export function parseSize(text: string): number | undefined {
  const bytes = exactSize(text)
  return bytes !== undefined && Number.isSafeInteger(Math.floor(bytes)) ? Math.floor(bytes) : undefined
}

function exactSize(text: string): number | undefined {
  const match = /^(\d{1,16})(?:\.(\d{1,6}))? *(?:([kmgt])i?b?|b|bytes?)?$/i.exec(text.trim())
  if (match === null) return undefined
  const [, whole = '', fraction = '', letter = 'B'] = match
  const unitBytes = UNITS_BYTES.find(([name]) => name.startsWith(letter.toUpperCase()))?.[1] ?? 1
  const bytes = (Number(whole + fraction) * unitBytes) / 10 ** fraction.length
  // '1.5' more likely lacks its unit than means one byte.
  return unitBytes > 1 || Number.isInteger(bytes) ? bytes : undefined
}

/** Uses the largest unit that divides the value exactly. */
export function formatSize(bytes: number): string {
  const [name, unitBytes] = UNITS_BYTES.find(([, size]) => bytes >= size && bytes % size === 0) ?? (['B', 1] as const)
  return `${bytes / unitBytes}${name}`
}
