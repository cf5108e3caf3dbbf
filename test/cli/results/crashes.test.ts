// Interrupts copy-back at a sample of its writes. test/reliability/copy-back.test.ts has the others.
//
// group: copy-back-crashes

import { crashSuite } from './crash-points.ts'

crashSuite('sample')
