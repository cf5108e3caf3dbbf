// The files that every form of the installed program must contain.

import { clientName } from '../../../cli/compat/server/client-binary.ts'
import { recorderBinary } from '../../../node/host/lookups/recorder-binary.ts'
import { addonName } from '../../../node/system/addon.ts'
import { assert } from '../../harness.ts'

export async function requiredFiles(): Promise<string[]> {
  const page = ['console-page.html', 'icon.svg'].map((name) => `node/console/page/${name}`)
  return [
    'LICENSE',
    'README.md',
    'lib/main.js',
    'lib/compat.cjs',
    'lib/compat-script.js',
    'lib/submit.cjs',
    'lib/submit-script.js',
    'lib/LICENCES.txt',
    'lib/console-page.json',
    `lib/${addonName}`,
    `lib/${clientName}`,
    `lib/${assert.accepted(await recorderBinary()).name}`,
    'node/host/lookups/recorder/main.c',
    'node/overflow/setup/hook.c',
    ...page,
  ]
}
