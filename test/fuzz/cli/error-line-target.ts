// Fuzzes the search for the error message that `gridnode status` quotes from a log.

import { errorLine, logLines, masked } from '../../../node/views/jobs/failures/error-line.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

export const errorLineTarget: Target = {
  name: 'error messages in logs',
  cost: 1,
  seeds: () => [
    'Error in f(x) : \n  no file /data/7.csv\nCalls: f\nExecution halted\n',
    '10%\r\u001b[31mCaused by: a.BException: "x"\n\tat A.f(A.java:2)\n',
  ],
  check(input) {
    const line = errorLine(logLines(input)) ?? ''
    requireThat(line.length <= 301 && !/[\r\n]/.test(line), 'one short line')
    requireThat(!/[\d/]/.test(masked(line)), 'no number or path after masking')
  },
}
