// The files that every form of the installed program must contain.

import { machine } from 'node:os'

/** @param machines as `uname -m` prints them */
export function requiredFiles(machines = [machine()]): string[] {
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
    ...machines.flatMap((one) => [`lib/recorder-${one}`, `lib/addon-${one}`, `lib/client-${one}`]),
    'node/host/lookups/recorder/main.c',
    'node/overflow/setup/hook.c',
    ...page,
  ]
}
