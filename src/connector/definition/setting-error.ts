// SPDX-License-Identifier: Apache-2.0
// Per-key validation errors of a connector's table, worded like other configuration errors.

import type { z } from 'zod'
import { nearest, SUGGESTIONS_MAX } from '#base/config/text/nearest'
import { issueMessage } from '#contract/http/issue-message'

export interface SettingError {
  /** A dotted path, such as 'headers.accept'. */
  readonly key: string
  /** What follows the name of the key: ' is missing', ': expected …'. */
  readonly problem: string
}

/** `table` is what the schema has refused. */
export const settingErrorsIn = (
  { issues }: z.ZodError,
  { shape }: z.ZodObject,
  table: Readonly<Record<string, unknown>>,
): readonly SettingError[] =>
  issues.flatMap((issue): readonly SettingError[] => {
    const { path } = issue
    const key = path.join('.')
    if (issue.code === 'unrecognized_keys')
      return issue.keys.map((name, at) => {
        const meant = at < SUGGESTIONS_MAX ? nearest(name, Object.keys(shape)) : undefined
        return { key: name, problem: `: there is no such key${meant === undefined ? '' : `, did you mean ${meant}?`}` }
      })
    if (path.length === 1 && table[key] === undefined) return [{ key, problem: ' is missing' }]
    return [{ key, problem: `: ${issueMessage(issue).replace(/^Invalid \w+: /, '')}` }]
  })

export const formatSettingError = ({ key, problem }: SettingError): string => `${key}${problem}`
