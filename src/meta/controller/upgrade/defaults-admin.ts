// SPDX-License-Identifier: Apache-2.0
// Admin routes that list the former behaviours of an upgraded installation, and adopt the current defaults.
import * as z from 'zod'
import { LISTED_BEHAVIOURS, listingOf } from '#base/compatibility/listed-behaviours'
import { ERROR_CODES } from '#base/error-code'
import { type ApiRoute, route } from '#contract/http/route'
import type { FormerBehaviours } from './former-behaviours.ts'

const TEXTS = z.array(z.string()).readonly()

const BEHAVIOURS = z
  .array(
    z
      .object({
        name: z.string(),
        kept: z.string().describe('What this installation does.'),
        current: z.string().describe('What a new installation does.'),
        affected: TEXTS.describe('The first of the objects that it applies to now.'),
        affectedCount: z.number().int(),
        isAdoptable: z.boolean().describe('Whether adopting it changes anything now.'),
        steps: TEXTS.describe('What an operator must do for the part that cannot be adopted.'),
      })
      .meta({ id: 'FormerBehaviour' }),
  )
  .readonly()

const CHOICE = z
  .strictObject({
    name: z.enum(LISTED_BEHAVIOURS.map((behaviour) => listingOf(behaviour).name)).optional(),
    all: z.literal(true).optional(),
  })
  .refine(({ name, all }) => (name === undefined) !== (all === undefined), 'expected either a name or all')
  .meta({ examples: [{ name: listingOf('kafkaAclsOnlyInKafka').name }] })

export function defaultsRoutes(behaviours: FormerBehaviours): readonly ApiRoute[] {
  const common = { tag: 'Upgrade', role: 'admin' } as const
  return [
    route(
      {
        ...common,
        method: 'get',
        path: '/cluster/defaults',
        summary: 'List the behaviours of earlier releases that still apply, in all tenants',
        reply: z.object({ data: BEHAVIOURS, warnings: TEXTS }),
      },
      () => behaviours.list(),
    ),
    route(
      {
        ...common,
        method: 'post',
        path: '/cluster/defaults/adopt',
        summary: 'Replace one former behaviour, or all, by the current default',
        body: CHOICE,
        reply: z.object({
          adopted: TEXTS.describe('The names of the behaviours that the request has changed.'),
          remaining: BEHAVIOURS.describe('What it was asked to adopt, and could not.'),
        }),
        failures: [ERROR_CODES.conflict],
        risk: 'data-loss',
        preview: ({ body, isDryRun }) => behaviours.effectsOf(body.name, isDryRun),
      },
      ({ body }) => behaviours.adopt(body.name),
    ),
  ]
}
