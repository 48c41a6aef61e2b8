// SPDX-License-Identifier: Apache-2.0
// The hook of the 0.2.0 chart, which runs this file from the image and grants it no access to StatefulSets.
import { runMain } from './api.mjs'
import { removeSurplusEngines } from './drain.mjs'

runMain(removeSurplusEngines)
