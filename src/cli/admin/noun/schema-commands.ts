// SPDX-License-Identifier: Apache-2.0
// Commands for payload schemas.
import { COMPATIBILITIES } from '#contract/resource/schemas'
import { type Command, columns, command, itemForm, operand, option, riskyCommand } from '../command.ts'

const NAME = operand('NAME', 'path.name', 'Name of the schema: letters, digits, ".", "_" and "-"')
const KEEP_IDS = option('keep-ids', 'query.keepIds', 'Soft delete: consumers can still fetch the schema by its id')

export const SCHEMA_COMMANDS: readonly Command[] = [
  command('schemas show', 'GET /schemas/{name}', 'Show the versions of a schema, the newest first', {
    operands: [NAME],
    columns: columns('VERSION version number', 'ID id number', 'TYPE type', 'CREATED createdAt time', 'SCHEMA schema'),
  }),
  command(
    'schemas register',
    'POST /schemas/{name}',
    'Create a schema, or add a version of it: schemas register reading json reading.json',
    {
      item: itemForm('version id createdAt', { isHistory: true }),
      operands: [
        NAME,
        operand('TYPE', 'body.type', 'json, avro or protobuf', ['json', 'avro', 'protobuf']),
        operand('FILE', 'body.schema', 'File with the schema', 'file'),
      ],
    },
  ),
  command('schemas check', 'POST /schemas/{name}/check', 'Validate a payload against a schema without publishing it', {
    operands: [NAME, operand('PAYLOAD', 'body.payload', 'The payload')],
    options: [
      option('encoding FORM', 'body.payloadEncoding', 'Encoding of PAYLOAD: plain (default), hex or base64', [
        'plain',
        'text',
        'hex',
        'base64',
      ]),
    ],
  }),
  command('schemas set-compatibility', 'PUT /schemas/{name}/compatibility', 'Set the compatibility rule for new versions of a schema', {
    operands: [
      NAME,
      operand(
        'RULE',
        'body.compatibility',
        'backward: the new version accepts payloads of the previous one; forward: the reverse; full: both; none. With -transitive, all earlier versions count',
        COMPATIBILITIES,
      ),
    ],
    done: 'new versions of {name}: {compatibility}',
  }),
  riskyCommand(
    'schemas delete-version',
    'DELETE /schemas/{name}/versions/{version}',
    'Delete a version: payloads that match only this one are refused',
    {
      operands: [NAME, operand('VERSION', 'path.version', 'Number of the version', 'number')],
      options: [KEEP_IDS],
      done: 'version {version} of {name} is deleted',
    },
  ),
]
