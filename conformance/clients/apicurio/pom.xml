<?xml version="1.0" encoding="UTF-8"?>
<!-- What the client is made of, each at one version. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>oncelog.conformance</groupId>
  <artifactId>apicurio</artifactId>
  <version>1</version>
  <properties>
    <apicurio.version>3.3.3</apicurio.version>
  </properties>
  <dependencies>
    <dependency>
      <groupId>io.apicurio</groupId><artifactId>apicurio-registry-app</artifactId><version>${apicurio.version}</version>
      <classifier>all</classifier><type>tar.gz</type>
      <!-- The archive holds every jar. -->
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
  </dependencies>
  <build>
    <pluginManagement>
      <plugins>
        <plugin><groupId>org.apache.maven.plugins</groupId><artifactId>maven-dependency-plugin</artifactId><version>3.8.1</version></plugin>
      </plugins>
    </pluginManagement>
  </build>
</project>
