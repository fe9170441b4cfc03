/**
 * Lets the guest use the code that its host has compiled. The tag, which names the folder of that
 * code, also depends on the processor.
 */
require('node:v8').cachedDataVersionTag = () => 'host';
require('../../loader/compiled.cjs');
