// SPDX-License-Identifier: Apache-2.0
// Archives, and the keys of [[topic]] that send topics there.
import { duration, optional, text } from './key.ts'

export const ARCHIVE_NAME = /^[A-Za-z0-9][\w.-]{0,63}$/

export const TOPIC_ARCHIVE = {
  archive: optional(
    text({
      example: 'cold',
      pattern: ARCHIVE_NAME,
      expected: 'the name of an [[archive]] table',
      text: 'The archive that keeps its stored messages for max_age. Readers do not notice whether a message comes from there.',
    }),
  ),
  keepLocal: optional(
    duration({
      example: '1d',
      min: '1s',
      max: '36500d',
      text: 'Age at which messages that are in the archive leave the disks of the nodes. Without it they leave by engine.retention, or when room runs short.',
    }),
  ),
}
