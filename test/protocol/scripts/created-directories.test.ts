// Tests which directories a script requires to be absent.

import { createdDirectories } from '../../../protocol/scripts/shell/created-directories.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('directories that a script creates')
const ofScript = (text: string) => createdDirectories({ script: `#!/bin/sh\n${text}\n`, args: [] })

t('[INHERIT-10] a mkdir counts if the script cannot succeed after its failure', () => {
  for (const text of [
    'mkdir work',
    'set -euo pipefail\nx=$(date)\nmkdir "./work/"\nrun',
    'mkdir work || exit 1\nrun',
    'mkdir work && run >work/x',
    'mkdir work && cd work\nrun',
  ]) {
    assert.equal(ofScript(text), ['work'], text)
  }
  for (const args of [
    ['mkdir', 'work'],
    ['sh', '-ec', 'mkdir work; run'],
  ]) {
    assert.equal(createdDirectories({ script: '#!/bin/sh\nexec "$@"\n', args }), ['work'])
  }
})

t('[INHERIT-10] a script that can use an inherited directory gets it', () => {
  for (const text of [
    'mkdir -p work',
    'mkdir work\ncat work/x',
    'set -e\nset +e\nmkdir work\nrun',
    'set -e\nmkdir work || true\nrun',
    'mkdir work || exit 0\nrun',
    '[ -d work ] || mkdir work',
    '[ ! -d work ] && mkdir work && run',
    'if [ ! -d work ]; then mkdir work; fi',
    'archive work\nmkdir work',
    'cd sub\nmkdir work',
    'mkdir work$n',
  ]) {
    assert.equal(ofScript(text), [], text)
  }
})
