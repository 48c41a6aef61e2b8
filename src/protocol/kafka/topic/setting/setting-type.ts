// SPDX-License-Identifier: Apache-2.0
// Types and parsers of Kafka config values.

/** As DescribeConfigs numbers them. */
export const SETTING_TYPE = Object.freeze({ boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 } as const)

export interface SettingType {
  readonly code: (typeof SETTING_TYPE)[keyof typeof SETTING_TYPE]
  /** Ends the sentence "It must be …". */
  readonly expected: string
  /** Returns the normalized value, or undefined if invalid. */
  read(text: string): string | undefined
}

export const INT_MAX = 2n ** 31n - 1n
export const LONG_MAX = 2n ** 63n - 1n

const integer =
  (code: SettingType['code'], highest: bigint) =>
  (min = -highest - 1n, max = highest): SettingType => ({
    code,
    expected: `a whole number from ${min} to ${max}`,
    read: (text) => (/^[+-]?\d{1,20}$/.test(text) && BigInt(text) >= min && BigInt(text) <= max ? String(BigInt(text)) : undefined),
  })

export const int = integer(SETTING_TYPE.int, INT_MAX)
export const long = integer(SETTING_TYPE.long, LONG_MAX)

/** As Java prints a double, which is what tools compare with their desired value. */
const formatDouble = (value: number): string => (Number.isInteger(value) ? value.toFixed(1) : String(value))

export const ratio: SettingType = {
  code: SETTING_TYPE.double,
  expected: 'a number from 0 to 1',
  read: (text) => (/^\+?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i.test(text) && Number(text) <= 1 ? formatDouble(Number(text)) : undefined),
}

export const flag: SettingType = {
  code: SETTING_TYPE.boolean,
  expected: 'true or false',
  read: (text) => (/^(true|false)$/i.test(text) ? text.toLowerCase() : undefined),
}

export const textLike = (pattern: RegExp, expected: string): SettingType => ({
  code: SETTING_TYPE.string,
  expected,
  read: (text) => (pattern.test(text) ? text : undefined),
})

export const oneOf = (...values: readonly string[]): SettingType => ({
  code: SETTING_TYPE.string,
  expected: `one of: ${values.join(', ')}`,
  read: (text) => (values.includes(text) ? text : undefined),
})

export const itemsOf = (list: string): readonly string[] => (list.trim() === '' ? [] : list.split(',').map((item) => item.trim()))

export const listLike = (item: RegExp, expected: string): SettingType => ({
  code: SETTING_TYPE.list,
  expected,
  read: (text) => (itemsOf(text).every((one) => item.test(one)) ? [...new Set(itemsOf(text))].join(',') : undefined),
})
