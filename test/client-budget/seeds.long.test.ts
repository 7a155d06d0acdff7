import { expectedFailures, largeCases, mutatedCases, testCases } from "./cases.ts";

// In seed 2001441, the first windows of 1,200 connections reach the ceiling while a deadlock is being resolved.
testCases([...mutatedCases, ...largeCases, ...expectedFailures, { seed: 2001441 }]);
