#if API
  import BorealisAWSProtocol

  extension APIContext {
    static let authorityMember = "CACertificateIdentifier"
    /// The names of RDS's certificate authorities, with the default first.
    ///
    /// The API service has only one certificate authority, and accepts each of these names for it.
    static let authorities = ["rds-ca-rsa2048-g1", "rds-ca-rsa4096-g1", "rds-ca-ecc384-g1"]

    /// The operation that lists the certificate authorities.
    var certificateOperations: [AWSOperation] {
      let member = "CertificateIdentifier"
      return [
        AWSOperation(.rds, "DescribeCertificates", members: [member, "Filters", "MaxRecords", "Marker"]) { request in
          _ = try request.filters(allowing: [])
          let found = Self.authorities.filter { request.given(member) ?? $0 == $0 }
          guard !found.isEmpty else {
            throw AWSError("CertificateNotFound", "The certificates are \(Self.authorities.joined(separator: ", ")).")
          }
          var page = try request.page(found, as: "Certificates", key: \.self) {
            [
              member: .string($0), "CertificateType": "CA", "CustomerOverride": false,
              "CertificateArn": .string("arn:aws:rds:\(request.region)::cert:\($0)"),
            ]
          }
          page["DefaultCertificateForNewLaunches"] = .string(Self.authorities[0])
          return page
        }
      ]
    }
  }
#endif
