// SPDX-License-Identifier: Apache-2.0
// `npm run bench`: times everyday operations if the first argument is `operations`, and otherwise compares brokers under load.
export {}

if (process.argv[2] === 'operations') {
  process.argv.splice(2, 1)
  await import('./operations/main.ts')
} else await import('./compare.ts')
