// SPDX-License-Identifier: Apache-2.0
// The descriptors that the registry serves for `format=serialized`, compared with those of protoc.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import descriptors from 'protobufjs/ext/descriptor/index.js'
import { PROTOBUF } from '../../../src/schema/protobuf/protobuf-schema.ts'
import { compileAtOnce } from '../../../src/schema/schema-language.ts'
import { compilerOf } from '../../unit/schema/languages.ts'
import { temporaryDirectory } from '../server-process.ts'

const UNITS = { name: 'units.proto', text: 'syntax = "proto3"; package plant.units; enum Unit { NONE = 0; BELOW = -1; } message Tag {}' }
const FILES = {
  proto3: `syntax = "proto3"; package plant.v1; import public "units.proto";
    /* A comment with { and ". */
    message Reading {
      optional sint64 device_id = 1; // and another
      map<string, Tag> tag_values = 2;
      message Tag { enum Kind { option allow_alias = true; A = 0; B = 0; } Kind kind = 1; }
      oneof value { double real = 3; units.Unit unit = 4 [json_name = "u"]; };
      repeated fixed32 samples = 0x10 [packed = false];
      repeated .plant.units.Tag tags = 017;
    }`,
  proto2: String.raw`message Old {
      required int64 id = 1 [default = -9223372036854775807];
      optional uint64 mask = 2 [default = 0xFFFFFFFFFFFFFFFF];
      optional string text = 3 [default = "é\303\251\n" '//"'];
      optional bytes raw = 4 [default = "\001a"];
      optional double ratio = 5 [default = 1.5];
      repeated group SubPart = 6 { repeated int32 a = 1 [packed = true]; }
      extensions 100 to max;
    }
    extend Old { optional Old next = 100; }`,
}

const compile = await compilerOf(PROTOBUF)
const skip = spawnSync('protoc', ['--version']).status !== 0 && 'protoc is not installed'

for (const [syntax, text] of Object.entries(FILES))
  test(`a ${syntax} file is serialized as protoc serializes it`, { skip }, (context) => {
    const cwd = temporaryDirectory(context)
    writeFileSync(join(cwd, UNITS.name), UNITS.text)
    writeFileSync(join(cwd, 'default'), text)
    execFileSync('protoc', ['--descriptor_set_out=set', 'default'], { cwd, stdio: 'pipe' })
    const expected = descriptors.FileDescriptorSet.decode(readFileSync(join(cwd, 'set'))).toJSON()
    const schema = compile(text, [UNITS])
    const serialized = compileAtOnce(schema.parsed.serialize?.() ?? assert.fail())
    assert.deepEqual({ file: [descriptors.FileDescriptorProto.decode(Buffer.from(serialized, 'base64')).toJSON()] }, expected)
    const again = compile(serialized, [UNITS])
    assert.deepEqual([schema.obstacleFor(again), again.obstacleFor(schema)], [undefined, undefined])
  })
