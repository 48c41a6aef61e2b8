// SPDX-License-Identifier: Apache-2.0
// The keys of [backup].

import { duration, section, text } from '../key.ts'
import { whenChanged, whenLowered } from '../key-risk.ts'
import { ARCHIVE_NAME } from './archive-schema.ts'

export const BACKUP = section('Continuous backup of the whole cluster. Set it on every engine.', {
  archive: text({
    default: '',
    pattern: { test: (name) => name === '' || ARCHIVE_NAME.test(name) },
    expected: 'the name of an [[archive]] table',
    reload: true,
    risk: whenChanged(
      'notice',
      'recovery points go only to that archive, and none if it is empty. While there are points, archives erase deleted and expired messages up to backup.keep later',
    ),
    text: 'The [[archive]] table that stores the recovery points. Empty turns continuous backup off.',
  }),
  interval: duration({
    default: '1m',
    min: '1s',
    max: '1d',
    reload: true,
    risk: 'none',
    text: 'Time between recovery points, and so the most that a restore loses.',
  }),
  keep: duration({
    default: '7d',
    min: '1s',
    max: '36500d',
    reload: true,
    risk: whenLowered('data-loss', 'older recovery points are deleted once the change is confirmed'),
    text: 'How long recovery points are kept. The newest is never deleted.',
  }),
})
