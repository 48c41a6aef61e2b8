// SPDX-License-Identifier: Apache-2.0
// The route that lists connector types with their settings schemas, from which the console builds forms.
import * as z from 'zod'
import { type ApiRoute, JSON_VALUE, tenantRoute } from '#contract/http/route'
import { select } from '#contract/resource/operation-fields'
import { schemaOf } from '../definition/definition.ts'
import { CONNECTOR_TYPES } from './connector-types.ts'

const TYPE = z
  .object({
    type: z.string(),
    direction: z.enum(['out', 'in', 'both']).describe('out: a sink. in: a source. both: a bridge or link.'),
    summary: z.string(),
    settings: z.record(z.string(), JSON_VALUE).describe('JSON Schema of the settings specific to this type.'),
    commonSettings: z.record(z.string(), JSON_VALUE).describe('JSON Schema of its other settings, such as `filter`.'),
    secrets: z.array(z.string()).describe('Keys whose values are never shown.'),
    hasNoFilter: z.boolean().optional().describe('The type takes no `filter` setting.'),
  })
  .meta({ id: 'ConnectorType' })

const jsonSchemaOf = (schema: z.ZodObject) => z.toJSONSchema(schema, { io: 'input' }) as z.input<typeof TYPE>['settings']

export const connectorTypeRoutes = (): readonly ApiRoute[] => [
  tenantRoute(
    {
      method: 'get',
      path: '/connector-types',
      tag: 'Connectors',
      summary: 'List sink and source types',
      role: 'viewer',
      reply: z.object({ data: z.array(TYPE) }),
    },
    async () => ({
      data: CONNECTOR_TYPES.map(({ type, direction, summary, schema, secrets, hasNoFilter }) => ({
        type,
        direction,
        summary,
        settings: jsonSchemaOf(schema),
        commonSettings: jsonSchemaOf(z.object(select(schemaOf({ type })?.shape ?? {}, (key) => key !== 'type' && !(key in schema.shape)))),
        secrets: [...secrets],
        hasNoFilter,
      })),
    }),
  ),
]
