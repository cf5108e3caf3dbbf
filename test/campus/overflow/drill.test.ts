// Runs the drill with few jobs. It kills each kind of process twice: with two others, and with all.
// outside/overflow-drill.ts has the large size.

import { testDrill, victims } from './drill-suite.ts'

testDrill(12, [['service', 'host', 'proxies'], ['slurmctld', 'home', 'agents'], victims])
