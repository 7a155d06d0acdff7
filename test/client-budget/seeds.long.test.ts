import { failingCases, largeCases, mutatedCases, testNamedCases } from "./cases.ts";

// In seed 2001441, the first windows of 1,200 connections reach the ceiling while a deadlock is being resolved.
testNamedCases([...mutatedCases, ...largeCases, ...failingCases, { seed: 2001441 }]);
