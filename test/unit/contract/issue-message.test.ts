// SPDX-License-Identifier: Apache-2.0
// The wording of schema violations.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { z } from 'zod'
import { ExactNumber } from '#base/value/value'
import { issueMessage, PLAIN_MESSAGES } from '#contract/http/issue-message'

it('a violation is worded without internal type names', () => {
  const cases: readonly (readonly [z.ZodType, unknown, string])[] = [
    [z.string().min(1), '', 'must not be empty'],
    [z.string().max(2), 'abc', 'expected at most 2 characters'],
    [z.number().positive(), 0, 'expected more than 0'],
    [z.number().int(), 1.5, 'expected a whole number'],
    [z.string(), new ExactNumber('1.0'), 'expected a string, not a number'],
    [z.boolean(), 'secret', 'expected true or false, not a string'],
    [z.object({ name: z.string() }), {}, 'missing; expected a string'],
    [z.enum(['a', 'b']), 'c', 'expected one of "a", "b"'],
    [z.strictObject({}), { dryRun: true }, 'there is no such key: "dryRun"'],
    [z.string().or(z.array(z.string())), 7, 'expected a string or a list'],
    [z.string().or(z.array(z.string())), ['a', 7], 'expected a string, not a number (at 1)'],
    [z.string().regex(/^\w+$/), '?', 'is not in the expected format'],
    [z.string('its own message'), 7, 'its own message'],
  ]
  for (const [schema, value, message] of cases)
    assert.deepEqual(schema.safeParse(value, PLAIN_MESSAGES).error?.issues.map(issueMessage), [message])
})
