/** Preloaded into a leg server: it serves every machine, also those that were cut off. */

import { LegExports } from '../../../src/legs/server/admit-clients.ts';
import { LegGuard } from '../../../src/legs/server/run-node-fencing.ts';

LegGuard.prototype.admits = () => true;
LegGuard.prototype.admitsRead = () => true;
LegExports.prototype.cutOffOthers = () => true;
