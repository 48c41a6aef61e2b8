// SPDX-License-Identifier: Apache-2.0
// The files that a schema can import without a reference, because Confluent's serializers do not register them.
import type { IEnum, INamespace, IType, Type } from 'protobufjs'

/** Numbers the comma-separated members consecutively. An empty member skips a number. */
const numbered = (members: string, first = 1): string =>
  members
    .split(',')
    .map((member, at) => (member.trim() === '' ? '' : `${member} = ${first + at};`))
    .join('')
const message = (name: string, fields: string, rest = ''): string => `message ${name} { ${numbered(fields)} ${rest} }`
const enumeration = (name: string, values: string, prefix = ''): string => `enum ${name} { ${numbered(each(prefix, values), 0)} }`
const oneof = (name: string, fields: string, first = 1): string => `oneof ${name} { ${numbered(fields, first)} }`
const each = (prefix: string, names: string): string =>
  names
    .split(' ')
    .map((name) => prefix + name)
    .join()
const imports = (...names: readonly string[]): string => names.map((name) => `import "google/protobuf/${name}.proto";`).join('')

const OPTIONS = 'repeated Option options'
const CONTEXT = 'SourceContext source_context'
const KINDS =
  'UNKNOWN DOUBLE FLOAT INT64 UINT64 INT32 FIXED64 FIXED32 BOOL STRING GROUP MESSAGE BYTES UINT32 ENUM SFIXED32 SFIXED64 SINT32 SINT64'

/** The declarations of each file, by package and base name. */
const PACKAGES: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  'google.protobuf': {
    any: [message('Any', 'string type_url, bytes value')],
    api: [
      imports('source_context', 'type'),
      message('Api', `string name, repeated Method methods, ${OPTIONS}, string version, ${CONTEXT}, repeated Mixin mixins, Syntax syntax`),
      message(
        'Method',
        `string name, string request_type_url, bool request_streaming, string response_type_url, bool response_streaming,
        ${OPTIONS}, Syntax syntax`,
      ),
      message('Mixin', 'string name, string root'),
    ],
    duration: [message('Duration', 'int64 seconds, int32 nanos')],
    empty: [message('Empty', '')],
    field_mask: [message('FieldMask', 'repeated string paths')],
    source_context: [message('SourceContext', 'string file_name')],
    struct: [
      message('Struct', '', 'map<string, Value> fields = 1;'),
      message('ListValue', 'repeated Value values'),
      enumeration('NullValue', 'NULL_VALUE'),
      message(
        'Value',
        '',
        oneof(
          'kind',
          'NullValue null_value, double number_value, string string_value, bool bool_value, Struct struct_value, ListValue list_value',
        ),
      ),
    ],
    timestamp: [message('Timestamp', 'int64 seconds, int32 nanos')],
    type: [
      imports('any', 'source_context'),
      message('Type', `string name, repeated Field fields, repeated string oneofs, ${OPTIONS}, ${CONTEXT}, Syntax syntax`),
      message(
        'Field',
        `Kind kind, Cardinality cardinality, int32 number, string name, , string type_url, int32 oneof_index, bool packed,
        ${OPTIONS}, string json_name, string default_value`,
        enumeration('Kind', KINDS, 'TYPE_') + enumeration('Cardinality', 'UNKNOWN OPTIONAL REQUIRED REPEATED', 'CARDINALITY_'),
      ),
      message('Enum', `string name, repeated EnumValue enumvalue, ${OPTIONS}, ${CONTEXT}, Syntax syntax`),
      message('EnumValue', `string name, int32 number, ${OPTIONS}`),
      message('Option', 'string name, Any value'),
      enumeration('Syntax', 'PROTO2 PROTO3 EDITIONS', 'SYNTAX_'),
    ],
    wrappers: ['Double', 'Float', 'Int64', 'UInt64', 'Int32', 'UInt32', 'Bool', 'String', 'Bytes'].map((type) =>
      message(`${type}Value`, `${type.toLowerCase()} value`),
    ),
  },
  'google.type': {
    calendar_period: [enumeration('CalendarPeriod', 'CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR')],
    color: [imports('wrappers'), message('Color', 'float red, float green, float blue, google.protobuf.FloatValue alpha')],
    date: [message('Date', each('int32 ', 'year month day'))],
    datetime: [
      imports('duration'),
      message(
        'DateTime',
        each('int32 ', 'year month day hours minutes seconds nanos'),
        oneof('time_offset', 'google.protobuf.Duration utc_offset, TimeZone time_zone', 8),
      ),
      message('TimeZone', 'string id, string version'),
    ],
    dayofweek: [enumeration('DayOfWeek', 'DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY')],
    decimal: [message('Decimal', 'string value')],
    expr: [message('Expr', each('string ', 'expression title description location'))],
    fraction: [message('Fraction', 'int64 numerator, int64 denominator')],
    interval: [imports('timestamp'), message('Interval', each('google.protobuf.Timestamp ', 'start_time end_time'))],
    latlng: [message('LatLng', 'double latitude, double longitude')],
    localized_text: [message('LocalizedText', 'string text, string language_code')],
    money: [message('Money', 'string currency_code, int64 units, int32 nanos')],
    month: [
      enumeration('Month', 'MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER'),
    ],
    phone_number: [
      message(
        'PhoneNumber',
        ', , string extension',
        message('ShortCode', 'string region_code, string number') + oneof('kind', 'string e164_number, ShortCode short_code'),
      ),
    ],
    postal_address: [
      message(
        'PostalAddress',
        `int32 revision, ${each('string ', 'region_code language_code postal_code sorting_code administrative_area locality sublocality')},
        repeated string address_lines, repeated string recipients, string organization`,
      ),
    ],
    quaternion: [message('Quaternion', each('double ', 'x y z w'))],
    timeofday: [message('TimeOfDay', each('int32 ', 'hours minutes seconds nanos'))],
  },
  confluent: {
    // The file's option extensions are left out, because custom options are never resolved.
    meta: [
      message('Meta', 'string doc, , repeated string tags, repeated Rule rules', 'map<string, string> params = 2;'),
      message('Rule', each('string ', 'name doc expr sql')),
    ],
  },
  'confluent.type': {
    decimal: [message('Decimal', 'bytes value, uint32 precision, int32 scale')],
    variant: [message('Variant', 'bytes metadata, bytes value')],
  },
}

const FILES: ReadonlyMap<string, string> = new Map(
  Object.entries(PACKAGES).flatMap(([name, files]) =>
    Object.entries(files).map(
      ([base, declarations]) =>
        [`${name.replaceAll('.', '/')}/${base}.proto`, `syntax = "proto3"; package ${name}; ${declarations.join(' ')}`] as const,
    ),
  ),
)

/** The text of a standard file. descriptor.proto is printed from the package of `codec`, which is one of its types. */
export function standardFile(name: string, codec: Type): string | undefined {
  if (name === 'google/protobuf/descriptor.proto') return `package google.protobuf; ${printTypes(codec.parent?.toJSON() ?? {})}`
  // The Python client has its decimal type under this path.
  return FILES.get(name.replace(/^confluent\/types\//, 'confluent/type/'))
}

function printTypes({ nested = {} }: INamespace): string {
  const print = ([name, type]: [string, IEnum | IType]): string => {
    if ('values' in type)
      return `enum ${name} { ${Object.entries(type.values)
        .map(([value, number]) => `${value} = ${number};`)
        .join('')} }`
    const fields = Object.entries(type.fields).map(
      ([field, { rule = 'optional', type, id }]) => `${rule} ${type} ${field.replace(/[A-Z]/g, '_$&').toLowerCase()} = ${id};`,
    )
    return `message ${name} { ${fields.join('')} ${printTypes(type)} }`
  }
  return Object.entries(nested as Record<string, IEnum | IType>)
    .map(print)
    .join('')
}
