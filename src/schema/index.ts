// SPDX-License-Identifier: Apache-2.0
export { canonicalJson } from './canonical-json.ts'
export {
  type Candidates,
  compileCandidates,
  decodePayload,
  FRAME_BYTES,
  frameIdOf,
  type SchemaCatalog,
  type SchemaRef,
  type SchemaText,
  withMessage,
} from './decode.ts'
export { birthFiltersOf, birthTopicOf } from './format/sparkplug-births.ts'
export { definitionsOf } from './format/sparkplug-definitions.ts'
export { MEMBER_TYPES, type MemberType } from './members.ts'
export { type Decoded, Payload, type PayloadError, type PayloadErrorReason, payloadError } from './payload.ts'
export { isPayloadFormat, loadFormat, type PayloadFormat } from './payload-formats.ts'
export { isDescriptor } from './protobuf/descriptor.ts'
export { floatValue } from './scalars.ts'
export {
  type ComparisonRules,
  type Compilation,
  type CompiledSchema,
  compileAtOnce,
  DEPTH_MAX,
  type NormalForm,
  PAYLOAD_BYTES_MAX,
  type ParsedSchema,
  type SchemaCompiler,
  type UsedSchema,
} from './schema-language.ts'
export { SCHEMA_LANGUAGES, SCHEMA_TYPES, type SchemaType } from './schema-languages.ts'
export { LimitExceeded, WorkBudget } from './work-budget.ts'
