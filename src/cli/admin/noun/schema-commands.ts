// SPDX-License-Identifier: Apache-2.0
// Commands about the schemas that payloads of some topics have to fit.
import { type Command, columns, command, operand, option } from '../command.ts'

const NAME = operand('NAME', 'path.name', 'Name of the schema: letters, digits, ".", "_" and "-"')

export const SCHEMA_COMMANDS: readonly Command[] = [
  command('schemas list', 'GET /schemas', 'List schemas of payloads', {
    columns: columns(
      'NAME name',
      'TYPE type',
      'VERSION version number',
      'COMPATIBILITY compatibility',
      'TOPICS topics.filter',
      'PROBLEM problem',
    ),
  }),
  command('schemas show', 'GET /schemas/{name}', 'Show the versions of a schema, the newest first', {
    operands: [NAME],
    columns: columns('VERSION version number', 'ID id number', 'TYPE type', 'CREATED createdAt time', 'SCHEMA schema'),
  }),
  command('schemas add', 'POST /schemas/{name}', 'Create a schema, or add a version of it: schemas add reading json reading.json', {
    operands: [
      NAME,
      operand('TYPE', 'body.type', 'json, avro or protobuf', ['json', 'avro', 'protobuf']),
      operand('FILE', 'body.schema', 'File with the schema', 'file'),
    ],
  }),
  command('schemas check', 'POST /schemas/{name}/check', 'Say whether a payload fits a schema, and publish nothing', {
    operands: [NAME, operand('PAYLOAD', 'body.payload', 'The payload')],
    options: [
      option('encoding FORM', 'body.payloadEncoding', 'How the payload is written here: plain (default), hex or base64', [
        'plain',
        'text',
        'hex',
        'base64',
      ]),
    ],
  }),
  command('schemas compatibility', 'PUT /schemas/{name}/compatibility', 'Say what new versions of a schema must fit', {
    operands: [
      NAME,
      operand(
        'RULE',
        'body.compatibility',
        'backward: payloads of the version before fit the new one; forward: the reverse; full: both; none. With -transitive, all earlier versions count',
        ['backward', 'forward', 'full', 'none', 'backward-transitive', 'forward-transitive', 'full-transitive'],
      ),
    ],
    done: 'new versions of {name}: {compatibility}',
  }),
  command('schemas delete', 'DELETE /schemas/{name}', 'Delete a schema that no topics have', {
    operands: [NAME],
    done: 'the schema {name} is deleted',
  }),
  command(
    'schemas delete-version',
    'DELETE /schemas/{name}/versions/{version}',
    'Delete a version: payloads that fit only this one are refused',
    {
      operands: [NAME, operand('VERSION', 'path.version', 'Number of the version', 'number')],
      done: 'version {version} of {name} is deleted',
    },
  ),
]
