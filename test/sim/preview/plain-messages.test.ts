// SPDX-License-Identifier: Apache-2.0
// Every pattern that a request can violate is explained in words.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as z from 'zod'
import { routeName } from '#contract/http/route'
import { RESOURCES } from '#contract/resource/resources'
import { CONNECTOR_TYPES } from '../../../src/connector/admin/connector-types.ts'
import { schemaOf } from '../../../src/connector/definition/definition.ts'
import { PreviewSimulation } from './preview-simulation.ts'

/** The pattern checks anywhere in a schema, or in a list or table of schemas. */
function patternsIn(value: unknown, seen = new Set<unknown>()): readonly z.core.$ZodCheckRegexDef[] {
  if (typeof value !== 'object' || value === null || seen.has(value)) return []
  seen.add(value)
  if (value instanceof z.core.$ZodCheckRegex) return [value._zod.def]
  return Object.values(value instanceof z.ZodType ? value.def : value).flatMap((member) => patternsIn(member, seen))
}

it('no validation message of a route, a resource or a connector shows or omits a regular expression', async () => {
  const simulation = new PreviewSimulation({ seed: 1, scenario: PreviewSimulation.scenarios[0] as string })
  await simulation.run()
  const schemas = [
    ...simulation.routes.map((route) => [routeName(route), [route.params, route.query, route.body]] as const),
    ...RESOURCES.map(({ name, scope, key, settings }) => [name, [scope, key, settings]] as const),
    ...CONNECTOR_TYPES.map(({ type }) => [type, schemaOf({ type })] as const),
  ]
  const patterns = schemas.flatMap(([owner, schema]) => patternsIn(schema).map((check) => ({ owner, ...check })))

  const unexplained = patterns.filter(({ pattern, error }) => {
    const message = error?.({ code: 'invalid_format', format: 'regex', input: '' } as never)
    return typeof message !== 'string' || message.includes(pattern.source)
  })

  assert.ok(patterns.length > 50, `only ${patterns.length} patterns were found`)
  assert.deepEqual(
    unexplained.map(({ owner, pattern }) => `${owner}: ${pattern}`),
    [],
  )
})
