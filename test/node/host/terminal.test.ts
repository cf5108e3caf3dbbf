// A session's terminal reports its device name in the output, which the user must never see.

import { openTerminal } from '../../../node/host/sessions/terminal.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the terminal of a session')

t(
  "the terminal's device name is removed from the output, even after echoed input or across chunks",
  () => {
    const output = Buffer.from('ls\r\n\u001e/dev/pts/3\u001f$ \u001e')
    for (let size = 1; size <= output.length; size++) {
      const shown = [] as Uint8Array[]
      const entry = { prefix: [], environment: {}, cwd: '/' }
      const terminal = openTerminal(entry, { rows: 0, columns: 0 }, (bytes) => shown.push(bytes))
      for (let at = 0; at < output.length; at += size) {
        terminal.onOutput(output.subarray(at, at + size))
      }
      terminal.close()
      assert.equal(Buffer.concat(shown).toString(), 'ls\r\n$ \u001e')
    }
  },
)
