// Interrupts copy-back at each write that test/cli/results/crashes.test.ts omits.

import { crashSuite } from '../cli/results/crash-points.ts'

crashSuite('others')
