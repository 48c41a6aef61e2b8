// SPDX-License-Identifier: Apache-2.0
// Implements `MirrorGateway` for the `kafka-mirror` connector.
import type { MirrorGateway } from '#contract/client/kafka-mirror'
import { KafkaMirror, requireAvailable } from './kafka-mirror.ts'
import { topicsOf } from './mirrored-topics.ts'
import { inspectSource } from './source-inspection.ts'
import type { MirrorDeps } from './topic-mirror.ts'

export const mirrorGateway = (deps: MirrorDeps): MirrorGateway => ({
  requireAvailable: () => requireAvailable(deps),
  inspect: (spec) => inspectSource(deps, spec),
  readOnlyTopicsOf: (mirror) => topicsOf(deps.topics, mirror).flatMap(({ name, unfinished }) => (unfinished === undefined ? [] : name)),
  open: (spec, host) => new KafkaMirror(deps, spec, host),
})
