// Forwards the researchers' job scripts to a site without a scheduler.

import { testJobScripts } from './job-script-suite.ts'

testJobScripts('campus: job scripts with overflow', { embedded: {} })
